import { BAD_PADDING, decodedBytesMax, decodeHuffman, CONTAINS_EOS } from './huffman-decoder.ts'
import { decodeLatin1 } from './latin1.ts'
import { HUFFMAN_STRING, type Representation, matchesRepresentation } from './representation.ts'

/** The largest integer accepted, as RFC 7541 §5.1 requires a limit. Any SETTINGS value fits. */
const INTEGER_MAX = 0xff_ff_ff_ff
const CONTINUATION_BYTES_MAX = 5

/** Scratch buffer for Huffman decoding. All readers can share it, since reads are synchronous. */
const SCRATCH_BUFFER = new Uint8Array(16_384)

/**
 * Reads the integers and strings of one header block (RFC 7541 §5). The first error is stored in
 * `error` and ends the block; values read after that are meaningless.
 */
export class BlockReader {
  readonly #block: Uint8Array
  #at = 0
  #error: string | undefined

  constructor(block: Uint8Array) {
    this.#block = block
  }

  get error(): string | undefined {
    return this.#error
  }

  get isAtEnd(): boolean {
    return this.#at >= this.#block.length
  }

  fail(reason: string): void {
    this.#error ??= reason
    this.#at = this.#block.length
  }

  isNextRepresentation(representation: Representation): boolean {
    return !this.isAtEnd && matchesRepresentation(this.#block[this.#at] as number, representation)
  }

  /** Reads a prefix-encoded integer (RFC 7541 §5.1). */
  integer({ prefixMask }: Representation): number {
    let value = this.#byte() & prefixMask
    if (value < prefixMask) return value
    for (let count = 0, weight = 1; count < CONTINUATION_BYTES_MAX; count++, weight *= 128) {
      const byte = this.#byte()
      value += (byte & 0x7f) * weight
      if (byte < 0x80 && value <= INTEGER_MAX) return value
      if (byte < 0x80) break
    }
    this.fail('an integer is too large')
    return 0
  }

  /**
   * Reads a string (RFC 7541 §5.2). If it is longer than `bytesMax`, validates and skips it, and
   * returns undefined.
   */
  readString(bytesMax: number): string | undefined {
    const isHuffman = this.isNextRepresentation(HUFFMAN_STRING)
    const length = this.integer(HUFFMAN_STRING)
    const start = this.#at
    if (length > this.#block.length - start) this.fail('the header block is truncated in a string')
    if (this.#error !== undefined) return undefined
    this.#at += length
    if (isHuffman) return this.#huffmanString(start, this.#at, bytesMax)
    return length > bytesMax ? undefined : decodeLatin1(this.#block, start, this.#at)
  }

  #huffmanString(start: number, end: number, bytesMax: number): string | undefined {
    const capacity = Math.min(bytesMax, decodedBytesMax(end - start))
    const target = capacity > SCRATCH_BUFFER.length ? new Uint8Array(capacity) : SCRATCH_BUFFER
    const length = decodeHuffman(this.#block, start, end, target)
    if (length === CONTAINS_EOS) this.fail('a Huffman string contains EOS')
    if (length === BAD_PADDING) this.fail('a Huffman string has invalid padding')
    return length < 0 || length > bytesMax ? undefined : decodeLatin1(target, 0, length)
  }

  #byte(): number {
    if (!this.isAtEnd) return this.#block[this.#at++] as number
    this.fail('the header block is truncated in a field')
    return 0
  }
}
