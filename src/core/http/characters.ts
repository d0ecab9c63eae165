/**
 * Characters allowed in tokens (RFC 9110 §5.6). Each character class is a bit flag in a lookup
 * table indexed by latin1 code.
 */
export const TOKEN_CLASS = 1
/**
 * Characters allowed in header values and reason phrases: HTAB, SP, visible ASCII, and obs-text
 * (0x80 and above).
 */
export const TEXT_CLASS = 2
/**
 * Characters allowed in request targets: all visible characters. RFC 3986 forbids raw UTF-8, but
 * clients send it.
 */
export const TARGET_CLASS = 4

export const HTAB = 0x09
export const LF = 0x0a
export const CR = 0x0d
export const SP = 0x20
export const COMMA = 0x2c
const DIGIT_0 = 0x30
export const COLON = 0x3a

/** Regular expression source that matches an HTTP token. */
export const TOKEN_PATTERN = "[!#$%&'*+\\-.^_`|~0-9A-Za-z]+"

const NON_TEXT_CHARACTER = /[^\t -~\x80-\xff]/

/** Whether all characters are in TEXT_CLASS. On text, a pattern is faster than `skipClass`. */
export function isFieldText(text: string): boolean {
  return !NON_TEXT_CHARACTER.test(text)
}

const CHARACTER_CLASSES = Uint8Array.from({ length: 256 }, (_, code) => {
  const isVisible = (code > SP && code < 0x7f) || code >= 0x80
  const token = new RegExp(TOKEN_PATTERN).test(String.fromCharCode(code))
  const text = isFieldText(String.fromCharCode(code))
  return (token ? TOKEN_CLASS : 0) | (text ? TEXT_CLASS : 0) | (isVisible ? TARGET_CLASS : 0)
})

/** Returns the index of the first character at or after `from` that is not in `characterClass`. */
export function skipClass(text: string, from: number, characterClass: number): number {
  let index = from
  while (index < text.length && isInClass(text.charCodeAt(index), characterClass)) index += 1
  return index
}

/** Like `skipClass`, for the bytes before `end`. V8 reads bytes several times faster than text. */
export function skipClassBytes(
  bytes: Uint8Array,
  from: number,
  end: number,
  characterClass: number,
): number {
  let index = from
  while (index < end && isInClass(bytes[index] as number, characterClass)) index += 1
  return index
}

/** Encodes text as latin1. Other characters become NUL, which is in no class either. */
export function toLatin1Bytes(text: string): Uint8Array {
  const bytes = new Uint8Array(text.length)
  for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) < 256) bytes[i] = text.charCodeAt(i)
  return bytes
}

/** Whether every character is in `characterClass`. True for an empty string. */
export function isAllInClass(text: string, characterClass: number): boolean {
  return skipClass(text, 0, characterClass) === text.length
}

export function isToken(text: string): boolean {
  return text !== '' && isAllInClass(text, TOKEN_CLASS)
}

/** Returns the index of the first character at or after `from` that is neither SP nor HTAB. */
export function skipWhitespace(text: string, from: number): number {
  let index = from
  while (isWhitespace(text.charCodeAt(index))) index += 1
  return index
}

/** Returns the end index of the range [start, end) with trailing SP and HTAB removed. */
export function findTrimmedEnd(text: string, start: number, end: number): number {
  let index = end
  while (index > start && isWhitespace(text.charCodeAt(index - 1))) index -= 1
  return index
}

/** Parses [start, end) as a decimal number. Returns NaN if it is empty or not all digits. */
export function parseDigits(text: string, start: number, end: number): number {
  if (start === end || end > text.length) return Number.NaN
  let value = 0
  for (let i = start; i < end; i++) {
    const digit = text.charCodeAt(i) - DIGIT_0
    if (digit < 0 || digit > 9) return Number.NaN
    value = value * 10 + digit
  }
  return value
}

export function isWhitespace(code: number): boolean {
  return code === SP || code === HTAB
}

/** Whether a character is in `characterClass`. Characters outside latin1 are in no class. */
function isInClass(code: number, characterClass: number): boolean {
  return code < 256 && ((CHARACTER_CLASSES[code] as number) & characterClass) !== 0
}
