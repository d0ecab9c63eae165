/** Detects characters introduced by pasting text from web pages and word processors. */

/** No-break, special-width and zero-width spaces. YAML treats them as ordinary characters. */
const UNUSUAL_SPACE = String.raw`[\u00a0\u2000-\u200b\u202f\u205f\u2060\u3000]`

/** Matches a non-ASCII space in a line's indentation or next to a key's colon. */
const SPACE_IN_YAML_SYNTAX = new RegExp(String.raw`^[ -]*(?:[\w.-]+:?)?${UNUSUAL_SPACE}`, 'gm')
const SPACE_AT_VALUE_EDGE = new RegExp(`^${UNUSUAL_SPACE}|${UNUSUAL_SPACE}(?:$|#)`)

/**
 * Checks an unquoted value for paste artifacts. Returns an error phrase to append to the setting's
 * name.
 */
export function findPasteArtifact(value: string): string | undefined {
  const space = SPACE_AT_VALUE_EDGE.exec(value)?.[0]
  if (space !== undefined) return `begins or ends with ${describeSpace(space)}; delete it`
  if (/^[“”„‘’].*[“”‘’]$/s.test(value)) return 'is in typographic quotes; write " instead'
  return undefined
}

/**
 * Yields the positions where an unusual space may have replaced a plain space in the YAML
 * structure.
 */
export function* findUnusualSpaces(text: string): Generator<{ offset: number; name: string }> {
  for (const { 0: match, index } of text.matchAll(SPACE_IN_YAML_SYNTAX)) {
    const offset = index + match.length - 1
    // In a list item such as `- two words`, the space between the words is part of the value.
    const isInValue = /\w$/.test(match.slice(0, -1)) && text[offset + 1] !== ':'
    if (!isInValue) yield { offset, name: describeSpace(match.slice(-1)) }
  }
}

function describeSpace(space: string): string {
  const code = space.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')
  return `${code === '00A0' || code === '202F' ? 'a no-break' : 'an unusual'} space (U+${code})`
}
