import { useSignal } from '@preact/signals'
import type { ComponentChildren, JSX } from 'preact'
import { useApp } from '../app.ts'
import { Command } from '../parts/command.tsx'
import { DialogForm } from '../parts/dialog.tsx'
import { buildCommand } from './form-command.ts'
import { FormFields } from './form-fields.tsx'
import { type Edits, readValues } from './form-input.ts'
import { buildRequest, type FormOperation, type Values } from './form-operation.ts'
import type { FormSpec, Preview } from './form-spec.ts'

interface FormProps {
  readonly spec: FormSpec
  readonly operation: FormOperation
  readonly close: () => void
}

/** A preview and the input that it is valid for. */
interface Review {
  readonly edits: Edits
  readonly values: Values
  readonly preview: Preview
}

/** The form for any write: its fields, the equivalent command, and an optional preview. */
export function ResourceForm({ spec, operation, close }: FormProps): JSX.Element {
  const { api } = useApp()
  const edits = useSignal<Edits>({})
  const lastReview = useSignal<Review | undefined>(undefined)
  const result = useSignal<ComponentChildren>(undefined)
  const getReview = () => (lastReview.value?.edits === edits.value ? lastReview.value : undefined)
  const getValues = () => getReview()?.values ?? readValues(spec, operation, edits.value)
  const submit = async (): Promise<void> => {
    const [submittedEdits, shown] = [edits.value, getReview()]
    const values = { ...getValues() }
    if (spec.argument !== undefined) values[spec.argument] ??= await spec.chooseName?.(api, values)
    const request = buildRequest(operation, values)
    await spec.checkVersion?.(api)
    // Preview again before saving, because someone else may have made a change in the meantime.
    const preview = await spec.preview?.(api, request).catch((error: unknown) => {
      lastReview.value = undefined
      throw error
    })
    if (preview !== undefined && JSON.stringify(preview) !== JSON.stringify(shown?.preview)) {
      lastReview.value = { edits: submittedEdits, values, preview }
      if (shown === undefined) return
      throw new Error('nothing was saved, because the effect has changed; review it again')
    }
    const response = await api.call(request.method, request.url, request.body)
    await spec.after?.(api, values)
    result.value = spec.renderResult?.(response, values)
    if (result.value === undefined) close()
  }
  if (result.value !== undefined) return <Result close={close}>{result.value}</Result>
  const review = getReview()
  const needsPreview = spec.preview !== undefined && review === undefined
  return (
    <DialogForm
      submitLabel={(needsPreview && spec.previewLabel) || spec.submitLabel}
      submitsOnOpen={needsPreview && operation.method === 'DELETE'}
      onSubmit={submit}
      onCancel={close}
    >
      {spec.note !== undefined && <p>{spec.note}</p>}
      <FormFields
        spec={spec}
        fields={operation.fields}
        edits={edits.value}
        onEdit={(name, text) => (edits.value = { ...edits.value, [name]: text })}
      />
      <EquivalentCommand spec={spec} getValues={getValues} />
      {review !== undefined && <Effect preview={review.preview} />}
    </DialogForm>
  )
}

function EquivalentCommand(props: { spec: FormSpec; getValues: () => Values }): JSX.Element | null {
  try {
    const { text, inputs } = buildCommand(props.spec, props.getValues())
    return (
      <div class="field">
        <span class="label">Equivalent command</span>
        <Command text={text} />
        {inputs.length > 0 && <span class="label">It reads {inputs.join(' and ')}.</span>}
      </div>
    )
  } catch {
    // The input is incomplete. Submitting the form says why.
    return null
  }
}

/** Takes the focus, so that it is scrolled into view and a repeated Enter does not save. */
function Effect({ preview: { notices, warnings } }: { preview: Preview }): JSX.Element {
  return (
    <section class="effect" aria-label="Effect" tabIndex={-1} ref={focus}>
      <strong>Effect (not applied yet)</strong>
      {[...notices, ...warnings].map((text, index) => (
        <p key={text} class={index < notices.length ? undefined : 'notice'}>
          {text}
        </p>
      ))}
    </section>
  )
}

function Result(props: { close: () => void; children: ComponentChildren }): JSX.Element {
  return (
    <div class="steps" tabIndex={-1} ref={focus}>
      {props.children}
      <div class="actions">
        <button type="button" class="strong" onClick={props.close}>
          Done
        </button>
      </div>
    </div>
  )
}

function focus(element: HTMLElement | null): void {
  element?.focus()
  element?.scrollIntoView()
}
