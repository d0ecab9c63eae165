/**
 * UTF-8 encoding and decoding without TextEncoder, which a sans-I/O core may not depend on. Neither
 * direction throws. Decoding is strict (RFC 3629 §3: no overlong forms, no surrogates, nothing
 * above U+10FFFF), so each string has exactly one encoding and nodes agree on keys.
 */

const REPLACEMENT_CHARACTER = 0xfffd

/** The smallest code point for each sequence length. Anything lower is an overlong encoding. */
const CODE_POINT_MIN = [0, 0, 0x80, 0x800, 0x10000] as const

/** Returns the length of `text` in UTF-8 bytes. */
export function utf8Length(text: string): number {
  let length = 0
  for (let i = 0; i < text.length; i++) {
    const codeUnit = text.charCodeAt(i)
    if (codeUnit < 0x80) length += 1
    else if (codeUnit < 0x800) length += 2
    else if (isSurrogatePair(text, i)) {
      length += 4
      i += 1
    } else length += 3
  }
  return length
}

/** Encodes `text` into `target` at `offset`. There must be room for `utf8Length(text)` bytes. */
export function writeUtf8(text: string, target: Uint8Array, offset: number): void {
  let position = offset
  for (let i = 0; i < text.length; i++) {
    const codeUnit = text.charCodeAt(i)
    if (codeUnit < 0x80) target[position++] = codeUnit
    else if (isSurrogatePair(text, i)) {
      position = writeSequence(text.codePointAt(i) as number, 4, target, position)
      i += 1
    } else if (codeUnit < 0x800) position = writeSequence(codeUnit, 2, target, position)
    else
      position = writeSequence(
        isSurrogate(codeUnit) ? REPLACEMENT_CHARACTER : codeUnit,
        3,
        target,
        position,
      )
  }
}

/** Decodes `bytes[start, end)`. Returns undefined if the bytes are not valid UTF-8. */
export function readUtf8(bytes: Uint8Array, start: number, end: number): string | undefined {
  let text = ''
  let position = start
  while (position < end) {
    const leadByte = bytes[position] as number
    if (leadByte < 0x80) {
      text += String.fromCharCode(leadByte)
      position += 1
      continue
    }
    const length = sequenceLength(leadByte)
    if (length === 0 || position + length > end) return undefined
    const codePoint = readSequence(bytes, position, length)
    if (
      codePoint < (CODE_POINT_MIN[length] as number) ||
      codePoint > 0x10ffff ||
      isSurrogate(codePoint)
    ) {
      return undefined
    }
    text += String.fromCodePoint(codePoint)
    position += length
  }
  return text
}

function writeSequence(
  codePoint: number,
  length: number,
  target: Uint8Array,
  offset: number,
): number {
  let rest = codePoint
  for (let position = offset + length - 1; position > offset; position--) {
    target[position] = 0x80 | (rest & 0x3f)
    rest >>= 6
  }
  target[offset] = ((0xf00 >> length) & 0xff) | rest
  return offset + length
}

/** Returns the sequence length that a lead byte indicates, or 0 if it is not a valid lead byte. */
function sequenceLength(leadByte: number): number {
  if (leadByte >= 0xc2 && leadByte < 0xe0) return 2
  if (leadByte >= 0xe0 && leadByte < 0xf0) return 3
  return leadByte >= 0xf0 && leadByte < 0xf5 ? 4 : 0
}

/** Decodes one multi-byte sequence. Returns -1 if a continuation byte is invalid. */
function readSequence(bytes: Uint8Array, position: number, length: number): number {
  let codePoint = (bytes[position] as number) & (0x7f >> length)
  for (let i = 1; i < length; i++) {
    const byte = bytes[position + i] as number
    if ((byte & 0xc0) !== 0x80) return -1
    codePoint = (codePoint << 6) | (byte & 0x3f)
  }
  return codePoint
}

function isSurrogate(codeUnit: number): boolean {
  return codeUnit >= 0xd800 && codeUnit < 0xe000
}

function isSurrogatePair(text: string, index: number): boolean {
  const codeUnit = text.charCodeAt(index)
  if (codeUnit < 0xd800 || codeUnit >= 0xdc00) return false
  const next = text.charCodeAt(index + 1)
  return next >= 0xdc00 && next < 0xe000
}
