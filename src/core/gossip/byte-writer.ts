import { assert } from '#std/assert.ts'
import { encodeUtf8 } from './utf8.ts'

/**
 * Writes into a growable buffer with a size limit. To fill a packet, write an item, check
 * `overflowed`, and rewind to the position before the item if it did not fit:
 *
 *     ┌ header ┬ item ┬ item ┬ it…          limit
 *     └────────┴──────┴──────┴──────────────┤
 *                     ▲ mark                │ overflowed → rewind(mark) removes the item
 */
export class ByteWriter {
  private bytes: Uint8Array
  private readonly limit: number
  private offset = 0
  private hasOverflowed = false

  constructor(limitBytes: number) {
    this.limit = limitBytes
    this.bytes = new Uint8Array(Math.min(limitBytes, 2_048))
  }

  get length(): number {
    return this.offset
  }

  /** Whether a write exceeded the limit since the last rewind. If so, the contents are invalid. */
  get overflowed(): boolean {
    return this.hasOverflowed
  }

  byte(value: number): void {
    if (this.reserve(1)) this.bytes[this.offset++] = value
  }

  /** Overwrites a previously written byte, for flags that are known only at the end. */
  patch(position: number, value: number): void {
    assert(position < this.offset, 'cannot patch a position that has not been written')
    this.bytes[position] = value
  }

  /** Writes a big-endian 32-bit unsigned integer. */
  uint32(value: number): void {
    if (!this.reserve(4)) return
    for (let shift = 24; shift >= 0; shift -= 8)
      this.bytes[this.offset++] = (value >>> shift) & 0xff
  }

  /**
   * Writes an unsigned integer up to 2^53 - 1 as LEB128 (7 bits per byte, least significant first).
   */
  varint(value: number): void {
    let remainingValue = value
    while (remainingValue >= 0x80) {
      this.byte((remainingValue % 0x80) | 0x80)
      remainingValue = Math.floor(remainingValue / 0x80)
    }
    this.byte(remainingValue)
  }

  /** Writes a UTF-8 string prefixed with its byte length. */
  text(value: string): void {
    const encoded = encodeUtf8(value)
    this.varint(encoded.length)
    if (!this.reserve(encoded.length)) return
    this.bytes.set(encoded, this.offset)
    this.offset += encoded.length
  }

  /** Pads with zeros to a total of `length` bytes, or to the limit if that is smaller. */
  pad(length: number): void {
    while (this.offset < Math.min(length, this.limit)) this.byte(0)
  }

  rewind(mark: number): void {
    this.offset = mark
    this.hasOverflowed = false
  }

  /** Returns a copy of the written bytes. */
  finish(): Uint8Array {
    assert(!this.hasOverflowed, 'cannot finish a writer that has overflowed')
    return this.bytes.slice(0, this.offset)
  }

  private reserve(bytes: number): boolean {
    const neededBytes = this.offset + bytes
    if (this.hasOverflowed || neededBytes > this.limit) {
      this.hasOverflowed = true
      return false
    }
    if (neededBytes > this.bytes.length) this.grow(neededBytes)
    return true
  }

  private grow(neededBytes: number): void {
    const grownBuffer = new Uint8Array(
      Math.min(this.limit, Math.max(neededBytes, this.bytes.length * 2)),
    )
    grownBuffer.set(this.bytes)
    this.bytes = grownBuffer
  }
}
