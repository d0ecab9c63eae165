import type { JSX } from 'preact'
import type { PastRequestDocument, RequestContentDocument } from '#agent/agent-document.ts'
import type { RequestEdit } from '#agent/inspector/request-edit.ts'
import { Dialog, DialogForm, Field } from '../parts/dialog.tsx'
import { CR_SYMBOL, toEditableBody } from './editable-body.ts'

interface RequestEditorProps {
  readonly request: PastRequestDocument
  readonly content: RequestContentDocument
  readonly onSend: (edit: RequestEdit) => Promise<unknown>
  readonly onClose: () => void
}

/** A dialog that replays a request with another method, path, headers or body. */
export function RequestEditor(props: RequestEditorProps): JSX.Element {
  const { request, content, onSend, onClose } = props
  const { request_body: body = { text: '', truncated: false } } = content
  const editable = body.truncated || body.text === undefined ? undefined : toEditableBody(body.text)
  const crHint = editable?.showsCr === true ? ` ${CR_SYMBOL} is a carriage return.` : ''
  const send = async (form: FormData): Promise<void> => {
    const read = (name: string): string => form.get(name) as string
    const edited = editable?.restore(read('body'))
    await onSend({
      method: read('method').trim(),
      target: read('target').trim(),
      headers: read('headers'),
      ...(edited !== undefined && edited !== body.text && { body: edited }),
    })
    onClose()
  }
  return (
    <Dialog title="Edit and replay" onClose={onClose}>
      {(close) => (
        <DialogForm submitLabel="Send" onSubmit={send} onCancel={close}>
          <div class="resource-form fields request-editor">
            <Field title="Method" hint="">
              <input name="method" required defaultValue={request.method} spellcheck={false} />
            </Field>
            <Field title="Path" hint="">
              <input name="target" required defaultValue={request.target} spellcheck={false} />
            </Field>
            <Field title="Headers" hint="One per line. [redacted] sends the original value.">
              <textarea
                name="headers"
                rows={7}
                defaultValue={content.editable_headers}
                spellcheck={false}
              />
            </Field>
            {editable === undefined ? (
              <p class="label">The body cannot be edited as text, and is sent unchanged.</p>
            ) : (
              <Field
                title="Body"
                hint={`Changing the body invalidates a webhook’s signature.${crHint}`}
              >
                <textarea name="body" rows={8} defaultValue={editable.text} spellcheck={false} />
              </Field>
            )}
          </div>
        </DialogForm>
      )}
    </Dialog>
  )
}
