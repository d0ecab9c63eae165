import type { JSX } from 'preact'
import { useMemo } from 'preact/hooks'
import type { BodyDocument } from '#agent/inspector/body-document.ts'
import type { CapturedBodyDocument } from '#server/features/inspector/capture-operations.ts'
import { formatJson } from './format-json.ts'

interface CapturedBodyProps {
  readonly title: string
  readonly body:
    | (CapturedBodyDocument & Partial<Pick<BodyDocument, 'notes' | 'fields'>>)
    | undefined
}

/** Shows the bodies of a request and its response side by side, if either was recorded. */
export function CapturedBodies({
  request,
  response,
}: Record<'request' | 'response', CapturedBodyProps['body']>): JSX.Element | null {
  if ((request ?? response) === undefined) return null
  return (
    <div class="columns bodies">
      <CapturedBody title="Request body" body={request} />
      <CapturedBody title="Response body" body={response} />
    </div>
  )
}

/** Shows a recorded body, which may be truncated. Renders nothing if there is none. */
function CapturedBody({ title, body }: CapturedBodyProps): JSX.Element | null {
  const text = body?.text
  const formattedText = useMemo(() => text && formatJson(text), [text])
  if (body === undefined) return null
  const notes = [...(body.notes ?? [])]
  const raw = <pre tabIndex={0}>{formattedText ?? body.base64}</pre>
  if (text === undefined) notes.push('Binary content, shown as base64.')
  return (
    <div>
      <h3>
        {title}
        {body.truncated && <span class="label"> – truncated</span>}
      </h3>
      {body.fields === undefined ? (
        raw
      ) : (
        <>
          <pre tabIndex={0}>
            {body.fields.map(([name, value]) => (
              <>
                <strong>{name}</strong>: {`${formatJson(value)}\n`}
              </>
            ))}
          </pre>
          <details>
            <summary>Raw form</summary>
            {raw}
          </details>
        </>
      )}
      {notes.length > 0 && <p class="label">{notes.join(' ')}</p>}
    </div>
  )
}
