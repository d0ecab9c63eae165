import { useSignal } from '@preact/signals'
import type { ComponentChildren, JSX } from 'preact'
import { useEffect, useId, useRef } from 'preact/hooks'
import { describeFailure } from '../api/api-client.ts'
import { type DialogContent, useApp } from '../app.ts'
import { toSentence } from './state.tsx'

interface DialogProps {
  readonly title: string
  readonly onClose: () => void
  /** Hides the dialog, but keeps its input. */
  readonly isHidden?: boolean
  readonly children: DialogContent['render']
}

/** A modal dialog that is open for as long as it is mounted. */
export function Dialog({ title, onClose, isHidden = false, children }: DialogProps): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null)
  const id = useId()
  useEffect(() => (isHidden ? dialog.current?.close() : dialog.current?.showModal()), [isHidden])
  const close = (): void => {
    if (dialog.current === null) return
    // This returns the focus to the opener. Its `close` event only fires in the next frame.
    dialog.current.close()
    onClose()
  }
  return (
    <dialog ref={dialog} aria-labelledby={id} onClose={() => isHidden || close()}>
      <h2 id={id}>{title}</h2>
      {children(close)}
    </dialog>
  )
}

/** Shows the app's open dialog. */
export function DialogHost({ isHidden }: { readonly isHidden: boolean }): JSX.Element | null {
  const { dialog } = useApp()
  if (dialog.value === undefined) return null
  return (
    <Dialog
      title={dialog.value.title}
      isHidden={isHidden}
      onClose={() => (dialog.value = undefined)}
    >
      {dialog.value.render}
    </Dialog>
  )
}

interface FormProps {
  /** The text of the submit button. */
  readonly submitLabel: string
  /** Submits the form. If the promise rejects, the form stays open and shows the error. */
  readonly onSubmit: (form: FormData) => Promise<void>
  /** Submits once without user input, for a form whose first step is a preview. */
  readonly submitsOnOpen?: boolean
  /** Puts the focus on the submit button, for a question that needs no input. */
  readonly isQuestion?: boolean
  readonly onCancel: () => void
  readonly children: ComponentChildren
}

export function DialogForm(props: FormProps): JSX.Element {
  const { submitLabel, onSubmit, onCancel, children } = props
  const { documents } = useApp()
  const element = useRef<HTMLFormElement>(null)
  const submitsOnOpen = useRef(props.submitsOnOpen)
  useEffect(() => {
    if (submitsOnOpen.current === true) element.current?.requestSubmit()
  }, [])
  const isSending = useSignal(false)
  const failure = useSignal('')
  const submit = async (form: HTMLFormElement): Promise<void> => {
    if (isSending.value) return
    isSending.value = true
    failure.value = ''
    try {
      await onSubmit(new FormData(form))
    } catch (error) {
      failure.value = toSentence(describeFailure(error))
    }
    isSending.value = false
    // Also after a failure, which may mean that the page is out of date.
    documents.refresh()
  }
  return (
    <form
      ref={element}
      onSubmit={(event) => {
        event.preventDefault()
        void submit(event.currentTarget)
      }}
      // A request that was sent cannot be cancelled, so the dialog stays until its result arrives.
      onKeyDown={(event) => event.key === 'Escape' && isSending.value && event.preventDefault()}
    >
      {children}
      {failure.value !== '' && (
        <p class="notice" role="alert" ref={reveal}>
          {failure.value}
        </p>
      )}
      <div class="actions">
        <button type="button" disabled={isSending.value} onClick={onCancel}>
          Cancel
        </button>
        <button
          type="submit"
          class="strong"
          autofocus={props.isQuestion === true}
          aria-disabled={isSending.value}
          // A double click on "Preview" must not also save.
          onClick={(event) => event.detail > 1 && event.preventDefault()}
        >
          {submitLabel}
        </button>
      </div>
    </form>
  )
}

function reveal(element: HTMLElement | null): void {
  element?.scrollIntoView({ block: 'center' })
}

interface FieldProps {
  readonly title: string
  readonly hint: string
  readonly children: ComponentChildren
}

export function Field({ title, hint, children }: FieldProps): JSX.Element {
  return (
    <label>
      {title}
      {children}
      <span class="label">{hint}</span>
    </label>
  )
}

/** Splits comma-separated input into trimmed, non-empty items. */
export function splitCommaList(text: string): string[] {
  return text
    .split(',')
    .map((item) => item.trim())
    .filter((item) => item !== '')
}
