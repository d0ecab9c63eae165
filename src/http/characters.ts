/** The character classes of RFC 9110 §5.6, as bits of one table over latin1. */
export const TOKEN = 1
/** Characters of field values and reasons: HTAB, SP, visible ASCII, and obs-text from 0x80 on. */
export const TEXT = 2
/**
 * Characters of request targets: all visible ones. RFC 3986 excludes raw UTF-8, but clients send
 * it.
 */
export const TARGET = 4

export const HTAB = 0x09
export const LF = 0x0a
export const CR = 0x0d
export const SP = 0x20
export const COMMA = 0x2c
export const COLON = 0x3a

/** A token, for regular expressions. */
export const TOKEN_PATTERN = "[!#$%&'*+\\-.^_`|~0-9A-Za-z]+"

const CLASSES = Uint8Array.from({ length: 256 }, (_, code) => {
  const visible = (code > SP && code < 0x7f) || code >= 0x80
  const token = new RegExp(TOKEN_PATTERN).test(String.fromCharCode(code))
  const text = visible || code === SP || code === HTAB
  return (token ? TOKEN : 0) | (text ? TEXT : 0) | (visible ? TARGET : 0)
})

/** The index of the first character from `from` on that is not of that class. */
export function skipClass(text: string, from: number, characterClass: number): number {
  let at = from
  while (at < text.length && isOfClass(text.charCodeAt(at), characterClass)) at += 1
  return at
}

/** Whether all characters are of that class. True for an empty text. */
export function isAllOfClass(text: string, characterClass: number): boolean {
  return skipClass(text, 0, characterClass) === text.length
}

export function isToken(text: string): boolean {
  return text !== '' && isAllOfClass(text, TOKEN)
}

/** The index of the first character from `from` on that is neither SP nor HTAB. */
export function skipBlanks(text: string, from: number): number {
  let at = from
  while (isBlank(text.charCodeAt(at))) at += 1
  return at
}

/** The index after the last character in [start, end) that is neither SP nor HTAB. */
export function trimBlanks(text: string, start: number, end: number): number {
  let at = end
  while (at > start && isBlank(text.charCodeAt(at - 1))) at -= 1
  return at
}

export function isBlank(code: number): boolean {
  return code === SP || code === HTAB
}

/** Characters beyond latin1 belong to no class. */
function isOfClass(code: number, characterClass: number): boolean {
  return code < 256 && ((CLASSES[code] as number) & characterClass) !== 0
}
