import { assert } from '../../std/assert.ts'
import { CODE_BITS, CODES } from './huffman-code.ts'
import { HUFFMAN_STRING, PLAIN_STRING, type Representation } from './representation.ts'

/** The most bytes of an integer of 32 bits. */
export const INTEGER_BYTES_MAX = 6

/** Holds a block until it is finished. All writers share it, since no block is interrupted. */
const SCRATCH = new Uint8Array(16_384)

/** Writes the integers and strings of one block (RFC 7541 §5). */
export class BlockWriter {
  readonly #bytes: Uint8Array
  #at = 0

  /** A string needs at most its length and one integer of `bytesMax`. */
  constructor(bytesMax: number) {
    this.#bytes = bytesMax > SCRATCH.length ? new Uint8Array(bytesMax) : SCRATCH
  }

  /** §5.1 */
  integer({ pattern, prefixMask }: Representation, value: number): void {
    this.#bytes[this.#at++] = pattern | Math.min(value, prefixMask)
    if (value < prefixMask) return
    let rest = value - prefixMask
    for (; rest >= 0x80; rest >>>= 7) this.#bytes[this.#at++] = 0x80 | (rest & 0x7f)
    this.#bytes[this.#at++] = rest
  }

  /** §5.2. The Huffman code is used if it makes the string shorter. */
  string(text: string): void {
    const codedBytes = huffmanBytes(text)
    if (codedBytes < text.length) {
      this.integer(HUFFMAN_STRING, codedBytes)
      this.#writeHuffman(text)
    } else this.plainString(text)
  }

  plainString(text: string): void {
    this.integer(PLAIN_STRING, text.length)
    const bytes = this.#bytes
    const start = this.#at
    let allCodes = 0
    for (let at = 0; at < text.length; at++) {
      const code = text.charCodeAt(at)
      allCodes |= code
      bytes[start + at] = code
    }
    assertLatin1(allCodes)
    this.#at += text.length
  }

  /** The block, in memory of its own. */
  finish(): Uint8Array {
    assert(this.#at <= this.#bytes.length, 'a header block exceeds its room')
    return this.#bytes.slice(0, this.#at)
  }

  #writeHuffman(text: string): void {
    const bytes = this.#bytes
    let end = this.#at
    // The low `pendingBits` of `pending` are not written yet: at most 7 between two symbols.
    let pending = 0
    let pendingBits = 0
    for (let at = 0; at < text.length; at++) {
      const symbol = text.charCodeAt(at)
      const code = CODES[symbol] as number
      let bits = CODE_BITS[symbol] as number
      if (bits > 24) {
        // A longer code would push pending bits out of the 32, so one byte of it goes first.
        bits -= 8
        pending = (pending << 8) | (code >> bits)
        bytes[end++] = pending >> pendingBits
      }
      pending = (pending << bits) | (code & ((1 << bits) - 1))
      pendingBits += bits
      while (pendingBits >= 8) {
        pendingBits -= 8
        bytes[end++] = pending >> pendingBits
      }
    }
    if (pendingBits > 0) bytes[end++] = (pending << (8 - pendingBits)) | (0xff >> pendingBits)
    this.#at = end
  }
}

function huffmanBytes(text: string): number {
  let bits = 0
  let allSymbols = 0
  for (let at = 0; at < text.length; at++) {
    const symbol = text.charCodeAt(at)
    allSymbols |= symbol
    bits += CODE_BITS[symbol & 0xff] as number
  }
  assertLatin1(allSymbols)
  return (bits + 7) >>> 3
}

/** Takes all codes of a string, joined by OR. Cut to a byte, U+010A would become a line feed. */
function assertLatin1(allCodes: number): void {
  assert(allCodes <= 0xff, 'a header field is not latin1')
}
