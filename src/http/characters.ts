/**
 * Characters allowed in tokens (RFC 9110 §5.6). Each character class is a bit flag in a lookup
 * table indexed by latin1 code.
 */
export const TOKEN = 1
/**
 * Characters allowed in header values and reason phrases: HTAB, SP, visible ASCII, and obs-text
 * (0x80 and above).
 */
export const TEXT = 2
/**
 * Characters allowed in request targets: all visible characters. RFC 3986 forbids raw UTF-8, but
 * clients send it.
 */
export const TARGET = 4

export const HTAB = 0x09
export const LF = 0x0a
export const CR = 0x0d
export const SP = 0x20
export const COMMA = 0x2c
export const COLON = 0x3a

/** Regular expression source that matches an HTTP token. */
export const TOKEN_PATTERN = "[!#$%&'*+\\-.^_`|~0-9A-Za-z]+"

const CLASSES = Uint8Array.from({ length: 256 }, (_, code) => {
  const visible = (code > SP && code < 0x7f) || code >= 0x80
  const token = new RegExp(TOKEN_PATTERN).test(String.fromCharCode(code))
  const text = visible || code === SP || code === HTAB
  return (token ? TOKEN : 0) | (text ? TEXT : 0) | (visible ? TARGET : 0)
})

/** Returns the index of the first character at or after `from` that is not in `characterClass`. */
export function skipClass(text: string, from: number, characterClass: number): number {
  let at = from
  while (at < text.length && isInClass(text.charCodeAt(at), characterClass)) at += 1
  return at
}

/** Whether every character is in `characterClass`. True for an empty string. */
export function isAllInClass(text: string, characterClass: number): boolean {
  return skipClass(text, 0, characterClass) === text.length
}

export function isToken(text: string): boolean {
  return text !== '' && isAllInClass(text, TOKEN)
}

/** Returns the index of the first character at or after `from` that is neither SP nor HTAB. */
export function skipWhitespace(text: string, from: number): number {
  let at = from
  while (isWhitespace(text.charCodeAt(at))) at += 1
  return at
}

/** Returns the end index of the range [start, end) with trailing SP and HTAB removed. */
export function findTrimmedEnd(text: string, start: number, end: number): number {
  let at = end
  while (at > start && isWhitespace(text.charCodeAt(at - 1))) at -= 1
  return at
}

export function isWhitespace(code: number): boolean {
  return code === SP || code === HTAB
}

/** Whether a character is in `characterClass`. Characters outside latin1 are in no class. */
function isInClass(code: number, characterClass: number): boolean {
  return code < 256 && ((CLASSES[code] as number) & characterClass) !== 0
}
