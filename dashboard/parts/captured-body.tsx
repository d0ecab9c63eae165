import type { JSX } from 'preact'
import type { CapturedBodyDocument } from '../../src/server/features/inspector/capture-operations.ts'

interface CapturedBodyProps {
  readonly title: string
  readonly body: CapturedBodyDocument | undefined
}

/** The beginning of a body, if it was recorded. */
export function CapturedBody({ title, body }: CapturedBodyProps): JSX.Element | null {
  if (body === undefined) return null
  const { text, truncated } = body
  return (
    <div>
      <h3>
        {title}
        {truncated && <span class="label"> – its beginning</span>}
      </h3>
      {text === undefined ? (
        <p class="label">It is no text. The HAR file has it as base64.</p>
      ) : (
        <pre tabIndex={0}>{indented(text)}</pre>
      )}
    </div>
  )
}

/** JSON on several lines; any other text as it is. */
function indented(text: string): string {
  if (!/^\s*[[{]/.test(text)) return text
  try {
    return JSON.stringify(JSON.parse(text), undefined, 2)
  } catch {
    return text
  }
}
