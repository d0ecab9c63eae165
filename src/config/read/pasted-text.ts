/** What web pages and word processors put into a text that is copied from them. */

/** No-break spaces, and spaces of other widths, none included: YAML takes them for letters. */
const ODD = String.raw`[\u00a0\u2000-\u200b\u202f\u205f\u2060\u3000]`

/** In the indentation, or around the colon of a key. */
const IN_STRUCTURE = new RegExp(String.raw`^[ -]*(?:[\w.-]+:?)?${ODD}`, 'gm')
const AT_EDGE = new RegExp(`^${ODD}|${ODD}(?:$|#)`)

/** The rest of a sentence about a value without quotes, if it was not meant as it is. */
export function pastedIn(value: string): string | undefined {
  const space = AT_EDGE.exec(value)?.[0]
  if (space !== undefined) return `begins or ends with ${spaceName(space)}; delete it`
  if (/^[“”„‘’].*[“”‘’]$/s.test(value)) return 'stands in typographic quotes; write " instead'
  return undefined
}

/** The places where an odd space may stand for a plain one of YAML's structure. */
export function* oddSpaces(text: string): Generator<{ offset: number; name: string }> {
  for (const { 0: found, index } of text.matchAll(IN_STRUCTURE)) {
    const offset = index + found.length - 1
    // `- two words` is a value.
    const isInValue = /\w$/.test(found.slice(0, -1)) && text[offset + 1] !== ':'
    if (!isInValue) yield { offset, name: spaceName(found.slice(-1)) }
  }
}

function spaceName(space: string): string {
  const code = space.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')
  return `${code === '00A0' || code === '202F' ? 'a no-break' : 'an unusual'} space (U+${code})`
}
