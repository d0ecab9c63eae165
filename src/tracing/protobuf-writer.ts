const BYTES_MIN = 16_384
const BYTES_KEPT_MAX = 4_194_304

/** Codes from here on need several bytes in UTF-8, and lengths from here on as a varint. */
const ONE_BYTE_END = 0x80

/** The value of each hexadecimal digit, by its code. */
const DIGIT_VALUES = Uint8Array.from({ length: ONE_BYTE_END }, (_, code) =>
  Math.max(0, '0123456789abcdef'.indexOf(String.fromCharCode(code))),
)

/**
 * Writes protobuf messages into a buffer that grows and is reused. A field is a tag, which is the
 * number of the field and the type of the value, and the value:
 *
 *     tag │ varint                  int, bool, enum
 *     tag │ 8 bytes                 fixed64, double
 *     tag │ length │ bytes          text, bytes, a message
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

  /** All fields. Valid until the next call of any method. */
  get bytes(): Uint8Array {
    return this.buffer.subarray(0, this.at)
  }

  /** A buffer that grew large for a rare burst is dropped. */
  clear(): void {
    this.at = 0
    if (this.buffer.length > BYTES_KEPT_MAX) this.allocate(BYTES_MIN)
  }

  /** Fields that are encoded already. */
  raw(bytes: Uint8Array): void {
    this.makeRoom(bytes.length)
    this.buffer.set(bytes, this.at)
    this.at += bytes.length
  }

  /** A whole number from 0 to 2^53 - 1. */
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

  /** At most 127 bytes, given as lower-case hexadecimal digits. */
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
    // For short texts a loop is faster than a call of `write`.
    for (let i = 0; i < value.length; i++) {
      const code = value.charCodeAt(i)
      if (code >= ONE_BYTE_END) return this.utf8(start + 1, value)
      buffer[at++] = code
    }
    this.at = at
  }

  /**
   * Begins a message in this one, after room for its length: one byte is enough for 127, two for
   * 16,383. The result is for `close`.
   */
  open(tag: number, lengthBytes = 1): number {
    this.makeRoom(1 + lengthBytes)
    this.buffer[this.at] = tag
    this.at += 1 + lengthBytes
    return this.at
  }

  /** Ends the message that began at `start`. It is moved if its length does not fit its room. */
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

  /** Copies the last bytes that were written, as many as `target` has. */
  copyLast(target: Uint8Array): void {
    const start = this.at - target.length
    for (let i = 0; i < target.length; i++) target[i] = this.buffer[start + i] as number
  }

  private utf8(lengthAt: number, value: string): void {
    this.at = lengthAt
    this.varint(Buffer.byteLength(value))
    this.at += this.buffer.write(value, this.at)
  }

  /** Groups of seven bits, the lowest first; the high bit says that another one follows. */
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
