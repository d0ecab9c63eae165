const INITIAL_BYTES = 16_384
const RETAINED_BYTES_MAX = 4_194_304

/** The smallest value that needs more than one byte, both in UTF-8 and as a varint. */
const MULTI_BYTE_VALUE_MIN = 0x80

/** Maps the character code of a hex digit to its value. */
const HEX_DIGIT_VALUES = Uint8Array.from({ length: MULTI_BYTE_VALUE_MIN }, (_, code) =>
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
  private offset = 0

  constructor(byteCount = INITIAL_BYTES) {
    this.buffer = Buffer.allocUnsafeSlow(byteCount)
    this.view = new DataView(this.buffer.buffer)
  }

  get byteLength(): number {
    return this.offset
  }

  /** The bytes written so far. Valid only until the next method call. */
  get bytes(): Uint8Array {
    return this.buffer.subarray(0, this.offset)
  }

  /** Resets the writer, releasing the buffer if a burst made it unusually large. */
  clear(): void {
    this.offset = 0
    if (this.buffer.length > RETAINED_BYTES_MAX) this.allocate(INITIAL_BYTES)
  }

  /** Appends fields that are already encoded. */
  writeRaw(bytes: Uint8Array): void {
    this.ensureCapacity(bytes.length)
    this.buffer.set(bytes, this.offset)
    this.offset += bytes.length
  }

  /** Writes a varint field. The value must be an integer from 0 to 2^53 - 1. */
  writeInt(tag: number, value: number): void {
    this.ensureCapacity(9)
    this.buffer[this.offset++] = tag
    this.writeVarint(value)
  }

  writeDouble(tag: number, value: number): void {
    this.ensureCapacity(9)
    this.buffer[this.offset] = tag
    this.view.setFloat64(this.offset + 1, value, true)
    this.offset += 9
  }

  writeFixed64(tag: number, high: number, low: number): void {
    this.ensureCapacity(9)
    this.buffer[this.offset] = tag
    this.view.setUint32(this.offset + 1, low, true)
    this.view.setUint32(this.offset + 5, high, true)
    this.offset += 9
  }

  /** Writes a bytes field of up to 127 bytes, given as lowercase hex digits. */
  writeHex(tag: number, digits: string): void {
    this.ensureCapacity(2 + digits.length / 2)
    const { buffer } = this
    let { offset } = this
    buffer[offset++] = tag
    buffer[offset++] = digits.length / 2
    for (let i = 0; i < digits.length; i += 2) {
      const high = HEX_DIGIT_VALUES[digits.charCodeAt(i)] as number
      buffer[offset++] = (high << 4) | (HEX_DIGIT_VALUES[digits.charCodeAt(i + 1)] as number)
    }
    this.offset = offset
  }

  writeString(tag: number, value: string): void {
    this.ensureCapacity(6 + 3 * value.length)
    const start = this.offset
    this.buffer[this.offset++] = tag
    this.writeVarint(value.length)
    const { buffer } = this
    let { offset } = this
    // For short strings, a loop is faster than calling `Buffer.write`.
    for (let i = 0; i < value.length; i++) {
      const code = value.charCodeAt(i)
      if (code >= MULTI_BYTE_VALUE_MIN) return this.writeUtf8(start + 1, value)
      buffer[offset++] = code
    }
    this.offset = offset
  }

  /**
   * Starts a nested message, reserving `lengthBytes` for its length prefix: one byte for lengths up
   * to 127, two for up to 16,383. Returns the offset to pass to `endMessage`.
   */
  beginMessage(tag: number, lengthBytes = 1): number {
    this.ensureCapacity(1 + lengthBytes)
    this.buffer[this.offset] = tag
    this.offset += 1 + lengthBytes
    return this.offset
  }

  /**
   * Finishes the nested message that begins at `start`. Shifts its contents if the length prefix
   * needs a different number of bytes than was reserved.
   */
  endMessage(start: number, lengthBytes = 1): void {
    const length = this.offset - start
    const newStart = start - lengthBytes + varintBytes(length)
    if (newStart !== start) {
      this.ensureCapacity(4)
      this.buffer.copyWithin(newStart, start, this.offset)
    }
    this.offset = start - lengthBytes
    this.writeVarint(length)
    this.offset += length
  }

  /** Fills `target` with the most recently written bytes. */
  copyLast(target: Uint8Array): void {
    const start = this.offset - target.length
    for (let i = 0; i < target.length; i++) target[i] = this.buffer[start + i] as number
  }

  private writeUtf8(lengthOffset: number, value: string): void {
    this.offset = lengthOffset
    this.writeVarint(Buffer.byteLength(value))
    this.offset += this.buffer.write(value, this.offset)
  }

  /**
   * Writes a varint: seven bits per byte, least significant first. The high bit marks a
   * continuation.
   */
  private writeVarint(value: number): void {
    let remainingValue = value
    while (remainingValue >= MULTI_BYTE_VALUE_MIN) {
      this.buffer[this.offset++] = (remainingValue & 0x7f) | MULTI_BYTE_VALUE_MIN
      remainingValue = Math.floor(remainingValue / MULTI_BYTE_VALUE_MIN)
    }
    this.buffer[this.offset++] = remainingValue
  }

  private ensureCapacity(byteCount: number): void {
    const requiredBytes = this.offset + byteCount
    if (requiredBytes <= this.buffer.length) return
    const writtenBytes = this.buffer.subarray(0, this.offset)
    this.allocate(2 * requiredBytes)
    this.buffer.set(writtenBytes)
  }

  private allocate(byteCount: number): void {
    this.buffer = Buffer.allocUnsafeSlow(byteCount)
    this.view = new DataView(this.buffer.buffer)
  }
}

function varintBytes(value: number): number {
  let count = 1
  for (
    let remainingValue = value;
    remainingValue >= MULTI_BYTE_VALUE_MIN;
    remainingValue /= MULTI_BYTE_VALUE_MIN
  )
    count += 1
  return count
}
