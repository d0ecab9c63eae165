const BYTES_MIN = 16_384
const BYTES_KEPT_MAX = 4_194_304

/** The smallest value that needs more than one byte, both in UTF-8 and as a varint. */
const ONE_BYTE_END = 0x80

/** Maps the character code of a hex digit to its value. */
const DIGIT_VALUES = Uint8Array.from({ length: ONE_BYTE_END }, (_, code) =>
  Math.max(0, '0123456789abcdef'.indexOf(String.fromCharCode(code))),
)

/**
 * Writes protobuf messages into a growable, reusable buffer. Each field is a tag (field number and
 * wire type) followed by the value:
 *
 *     tag │ varint                  int, bool, enum
 *     tag │ 8 bytes                 fixed64, double
 *     tag │ length │ bytes          string, bytes, nested message
 */
export class ProtobufWriter {
  private buffer: Buffer
  private view: DataView
  private at = 0

  constructor(byteCount = BYTES_MIN) {
    this.buffer = Buffer.allocUnsafeSlow(byteCount)
    this.view = new DataView(this.buffer.buffer)
  }

  get byteLength(): number {
    return this.at
  }

  /** The bytes written so far. Valid only until the next method call. */
  get bytes(): Uint8Array {
    return this.buffer.subarray(0, this.at)
  }

  /** Resets the writer, releasing the buffer if a burst made it unusually large. */
  clear(): void {
    this.at = 0
    if (this.buffer.length > BYTES_KEPT_MAX) this.allocate(BYTES_MIN)
  }

  /** Appends fields that are already encoded. */
  raw(bytes: Uint8Array): void {
    this.makeRoom(bytes.length)
    this.buffer.set(bytes, this.at)
    this.at += bytes.length
  }

  /** Writes an integer from 0 to 2^53 - 1. */
  int(tag: number, value: number): void {
    this.makeRoom(9)
    this.buffer[this.at++] = tag
    this.varint(value)
  }

  double(tag: number, value: number): void {
    this.makeRoom(9)
    this.buffer[this.at] = tag
    this.view.setFloat64(this.at + 1, value, true)
    this.at += 9
  }

  fixed64(tag: number, high: number, low: number): void {
    this.makeRoom(9)
    this.buffer[this.at] = tag
    this.view.setUint32(this.at + 1, low, true)
    this.view.setUint32(this.at + 5, high, true)
    this.at += 9
  }

  /** Writes up to 127 bytes, given as lowercase hex digits. */
  hex(tag: number, digits: string): void {
    this.makeRoom(2 + digits.length / 2)
    const { buffer } = this
    let { at } = this
    buffer[at++] = tag
    buffer[at++] = digits.length / 2
    for (let i = 0; i < digits.length; i += 2) {
      const high = DIGIT_VALUES[digits.charCodeAt(i)] as number
      buffer[at++] = (high << 4) | (DIGIT_VALUES[digits.charCodeAt(i + 1)] as number)
    }
    this.at = at
  }

  text(tag: number, value: string): void {
    this.makeRoom(6 + 3 * value.length)
    const start = this.at
    this.buffer[this.at++] = tag
    this.varint(value.length)
    const { buffer } = this
    let { at } = this
    // For short strings, a loop is faster than calling `Buffer.write`.
    for (let i = 0; i < value.length; i++) {
      const code = value.charCodeAt(i)
      if (code >= ONE_BYTE_END) return this.utf8(start + 1, value)
      buffer[at++] = code
    }
    this.at = at
  }

  /**
   * Starts a nested message, reserving `lengthBytes` for its length prefix: one byte for lengths up
   * to 127, two for up to 16,383. Returns the offset to pass to `close`.
   */
  open(tag: number, lengthBytes = 1): number {
    this.makeRoom(1 + lengthBytes)
    this.buffer[this.at] = tag
    this.at += 1 + lengthBytes
    return this.at
  }

  /**
   * Finishes the nested message at `start`, shifting it if its length prefix differs from the
   * reserved size.
   */
  close(start: number, lengthBytes = 1): void {
    const length = this.at - start
    const moved = start - lengthBytes + varintBytes(length)
    if (moved !== start) {
      this.makeRoom(4)
      this.buffer.copyWithin(moved, start, this.at)
    }
    this.at = start - lengthBytes
    this.varint(length)
    this.at += length
  }

  /** Fills `target` with the most recently written bytes. */
  copyLast(target: Uint8Array): void {
    const start = this.at - target.length
    for (let i = 0; i < target.length; i++) target[i] = this.buffer[start + i] as number
  }

  private utf8(lengthAt: number, value: string): void {
    this.at = lengthAt
    this.varint(Buffer.byteLength(value))
    this.at += this.buffer.write(value, this.at)
  }

  /** Writes seven bits per byte, least significant first. The high bit marks a continuation. */
  private varint(value: number): void {
    let rest = value
    while (rest >= ONE_BYTE_END) {
      this.buffer[this.at++] = (rest & 0x7f) | ONE_BYTE_END
      rest = Math.floor(rest / ONE_BYTE_END)
    }
    this.buffer[this.at++] = rest
  }

  private makeRoom(byteCount: number): void {
    const needed = this.at + byteCount
    if (needed <= this.buffer.length) return
    const written = this.buffer.subarray(0, this.at)
    this.allocate(2 * needed)
    this.buffer.set(written)
  }

  private allocate(byteCount: number): void {
    this.buffer = Buffer.allocUnsafeSlow(byteCount)
    this.view = new DataView(this.buffer.buffer)
  }
}

function varintBytes(value: number): number {
  let count = 1
  for (let rest = value; rest >= ONE_BYTE_END; rest /= ONE_BYTE_END) count += 1
  return count
}
