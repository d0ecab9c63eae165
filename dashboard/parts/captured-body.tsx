import type { JSX } from 'preact'
import type { CapturedBodyDocument } from '../../src/server/features/inspector/capture-operations.ts'

interface CapturedBodyProps {
  readonly title: string
  readonly body: CapturedBodyDocument | undefined
}

/** Shows a recorded body, which may be truncated. Renders nothing if there is none. */
export function CapturedBody({ title, body }: CapturedBodyProps): JSX.Element | null {
  if (body === undefined) return null
  const { text, truncated } = body
  return (
    <div>
      <h3>
        {title}
        {truncated && <span class="label"> – truncated</span>}
      </h3>
      {text === undefined ? (
        <p class="label">Binary content. The HAR file includes it as base64.</p>
      ) : (
        <pre tabIndex={0}>{prettyPrint(text)}</pre>
      )}
    </div>
  )
}

/** Pretty-prints JSON. Any other text is returned unchanged. */
function prettyPrint(text: string): string {
  if (!/^\s*[[{]/.test(text)) return text
  try {
    return JSON.stringify(JSON.parse(text), undefined, 2)
  } catch {
    return text
  }
}
