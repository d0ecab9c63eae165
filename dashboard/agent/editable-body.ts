export const CR_SYMBOL = '␍'

export interface EditableBody {
  readonly text: string
  /** Whether `text` has CR_SYMBOL in place of each carriage return. */
  readonly showsCr: boolean
  /** Converts the edited text back to a body. */
  readonly restore: (input: string) => string
}

/**
 * Prepares a body for a textarea, which normalizes line breaks. Mixed line breaks, as in a
 * multipart form with a text file, are made visible. Returns undefined if that is ambiguous.
 */
export function toEditableBody(body: string): EditableBody | undefined {
  const lineBreak = ['\n', '\r\n'].find((candidate) => setLineBreaks(body, candidate) === body)
  if (lineBreak !== undefined)
    return { text: body, showsCr: false, restore: (input) => setLineBreaks(input, lineBreak) }
  if (body.includes(CR_SYMBOL)) return undefined
  return {
    text: body.replaceAll('\r', CR_SYMBOL),
    showsCr: true,
    restore: (input) => setLineBreaks(input, '\n').replaceAll(CR_SYMBOL, '\r'),
  }
}

function setLineBreaks(text: string, lineBreak: string): string {
  return text.replaceAll(/\r\n?|\n/g, lineBreak)
}
