import { assert } from '#std/assert.ts'
import { CODE_BITS, CODES } from './huffman-code.ts'
import { HUFFMAN_STRING, PLAIN_STRING, type Representation } from './representation.ts'

/** Maximum encoded size of a 32-bit integer. */
export const INTEGER_BYTES_MAX = 6

/**
 * Scratch buffer for the block being written. All writers can share it, since encoding is
 * synchronous.
 */
const SCRATCH_BUFFER = new Uint8Array(16_384)

/** Writes the integers and strings of one block (RFC 7541 §5). */
export class BlockWriter {
  readonly #bytes: Uint8Array
  #at = 0

  /** `bytesMax` must allow for each string's length plus one encoded integer. */
  constructor(bytesMax: number) {
    this.#bytes = bytesMax > SCRATCH_BUFFER.length ? new Uint8Array(bytesMax) : SCRATCH_BUFFER
  }

  /** Writes a prefix-encoded integer (RFC 7541 §5.1). */
  integer({ pattern, prefixMask }: Representation, value: number): void {
    this.#bytes[this.#at++] = pattern | Math.min(value, prefixMask)
    if (value < prefixMask) return
    let remainder = value - prefixMask
    for (; remainder >= 0x80; remainder >>>= 7) this.#bytes[this.#at++] = 0x80 | (remainder & 0x7f)
    this.#bytes[this.#at++] = remainder
  }

  /** Writes a string (§5.2), Huffman-encoded if that is shorter. */
  writeString(text: string): void {
    const encodedBytes = huffmanBytes(text)
    if (encodedBytes < text.length) {
      this.integer(HUFFMAN_STRING, encodedBytes)
      this.#writeHuffman(text)
    } else this.writePlainString(text)
  }

  writePlainString(text: string): void {
    this.integer(PLAIN_STRING, text.length)
    const bytes = this.#bytes
    const start = this.#at
    let combinedCharCodes = 0
    for (let offset = 0; offset < text.length; offset++) {
      const code = text.charCodeAt(offset)
      combinedCharCodes |= code
      bytes[start + offset] = code
    }
    assertLatin1(combinedCharCodes)
    this.#at += text.length
  }

  /** Returns a copy of the encoded block. */
  finish(): Uint8Array {
    assert(this.#at <= this.#bytes.length, 'the header block overflowed its buffer')
    return this.#bytes.slice(0, this.#at)
  }

  #writeHuffman(text: string): void {
    const bytes = this.#bytes
    let end = this.#at
    // The low `pendingBits` bits of `bitBuffer` are unwritten. At most 7 remain after each symbol.
    let bitBuffer = 0
    let pendingBits = 0
    for (let offset = 0; offset < text.length; offset++) {
      const symbol = text.charCodeAt(offset)
      const code = CODES[symbol] as number
      let bits = CODE_BITS[symbol] as number
      if (bits > 24) {
        // A code this long could overflow the 32-bit accumulator, so emit one byte of it first.
        bits -= 8
        bitBuffer = (bitBuffer << 8) | (code >> bits)
        bytes[end++] = bitBuffer >> pendingBits
      }
      bitBuffer = (bitBuffer << bits) | (code & ((1 << bits) - 1))
      pendingBits += bits
      while (pendingBits >= 8) {
        pendingBits -= 8
        bytes[end++] = bitBuffer >> pendingBits
      }
    }
    if (pendingBits > 0) bytes[end++] = (bitBuffer << (8 - pendingBits)) | (0xff >> pendingBits)
    this.#at = end
  }
}

function huffmanBytes(text: string): number {
  let bits = 0
  let combinedSymbols = 0
  for (let offset = 0; offset < text.length; offset++) {
    const symbol = text.charCodeAt(offset)
    combinedSymbols |= symbol
    bits += CODE_BITS[symbol & 0xff] as number
  }
  assertLatin1(combinedSymbols)
  return (bits + 7) >>> 3
}

/**
 * Asserts that a string is latin1, given the bitwise OR of its character codes. Without this check,
 * U+010A would be truncated to a line feed.
 */
function assertLatin1(combinedCharCodes: number): void {
  assert(combinedCharCodes <= 0xff, 'header names and values must be latin1')
}
