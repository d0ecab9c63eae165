import { decodeUtf8 } from './utf8.ts'

/**
 * Reads untrusted bytes without throwing. Reading past the end, an oversized number or invalid
 * UTF-8 sets `failed` and returns 0 or an empty string. The caller checks `failed` once per item.
 */
export class ByteReader {
  private readonly bytes: Uint8Array
  private offset = 0
  private hasFailed = false

  constructor(bytes: Uint8Array) {
    this.bytes = bytes
  }

  get failed(): boolean {
    return this.hasFailed
  }

  get atEnd(): boolean {
    return this.offset >= this.bytes.length
  }

  byte(): number {
    if (this.offset >= this.bytes.length) return this.fail()
    return this.bytes[this.offset++] as number
  }

  /** Reads a big-endian 32-bit unsigned integer. */
  uint32(): number {
    if (this.offset + 4 > this.bytes.length) return this.fail()
    let value = 0
    for (let i = 0; i < 4; i++) value = (value << 8) | (this.bytes[this.offset++] as number)
    return value >>> 0
  }

  /**
   * Reads an unsigned LEB128 integer up to 2^53 - 1. Larger values fail instead of being rounded.
   */
  varint(): number {
    let value = 0
    for (let scale = 1; scale <= 2 ** 49; scale *= 0x80) {
      const byte = this.byte()
      value += (byte & 0x7f) * scale
      if (byte < 0x80) return value <= Number.MAX_SAFE_INTEGER ? value : this.fail()
    }
    return this.fail()
  }

  /** Reads a length-prefixed UTF-8 string of at most `bytesMax` bytes. */
  text(bytesMax: number): string {
    const length = this.varint()
    const end = this.offset + length
    if (length > bytesMax || end > this.bytes.length) return this.failText()
    const text = decodeUtf8(this.bytes.subarray(this.offset, end))
    this.offset = end
    return text ?? this.failText()
  }

  private fail(): number {
    this.hasFailed = true
    this.offset = this.bytes.length
    return 0
  }

  private failText(): string {
    this.fail()
    return ''
  }
}
