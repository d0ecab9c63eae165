import type { JSX } from 'preact'
import type { PastRequestDocument, RequestContentDocument } from '../../src/agent/agent-document.ts'
import type { RequestEdit } from '../../src/agent/inspector/request-edit.ts'
import { Dialog, DialogForm, Field } from '../parts/dialog.tsx'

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
  const text = body.truncated ? undefined : body.text
  const send = async (form: FormData): Promise<void> => {
    const read = (name: string): string => form.get(name) as string
    await onSend({
      method: read('method').trim(),
      target: read('target').trim(),
      headers: read('headers'),
      ...(text !== undefined && toBodyEdit(text, read('body'))),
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
            {text === undefined ? (
              <p class="label">The body cannot be edited as text, and is sent unchanged.</p>
            ) : (
              <Field title="Body" hint="Changing the body invalidates a webhook’s signature.">
                <textarea name="body" rows={8} defaultValue={text} spellcheck={false} />
              </Field>
            )}
          </div>
        </DialogForm>
      )}
    </Dialog>
  )
}

/** A textarea normalizes line breaks, which would corrupt a signed or multipart body. */
function toBodyEdit(original: string, input: string): RequestEdit {
  const lineBreak = /\r\n?|\n/g
  if (input.replaceAll(lineBreak, '\n') === original.replaceAll(lineBreak, '\n')) return {}
  return { body: input.replaceAll(lineBreak, original.includes('\r\n') ? '\r\n' : '\n') }
}
