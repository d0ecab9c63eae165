import { escapeControls } from '../std/terminal-text.ts'

/** The initial capacity, enough for an ordinary access log line. */
const INITIAL_CAPACITY_BYTES = 4_096

const RETAINED_BYTES_MAX = 65_536

const LOOP_COPY_BYTES_MAX = 64

const QUOTE = 0x22
const DIGIT_0 = 0x30

/** Lookup table of the ASCII characters that need no escaping in a JSON string (RFC 8259 §7). */
const NEEDS_NO_ESCAPE = Uint8Array.from({ length: 128 }, (_, code) =>
  code >= 0x20 && code !== QUOTE && code !== 0x5c && code !== 0x7f ? 1 : 0,
)

/**
 * Builds JSON directly as bytes in a reusable buffer. Used for the access log, where building
 * strings would cost more than proxying the request.
 */
export class JsonByteWriter {
  private buffer = Buffer.allocUnsafeSlow(INITIAL_CAPACITY_BYTES)
  private length = 0

  /** The bytes written so far. Only valid until the next method call. */
  get bytes(): Uint8Array {
    return this.buffer.subarray(0, this.length)
  }

  get byteLength(): number {
    return this.length
  }

  /** Resets the buffer. Releases it if an unusually long line made it grow. */
  clear(): void {
    this.length = 0
    if (this.buffer.length > RETAINED_BYTES_MAX)
      this.buffer = Buffer.allocUnsafeSlow(INITIAL_CAPACITY_BYTES)
  }

  /** Appends pre-encoded JSON. */
  appendRaw(payloadChunk: Uint8Array): void {
    this.ensureCapacity(payloadChunk.length)
    const { buffer } = this
    let offset = this.length
    // For short pieces a loop is faster than `set`.
    if (payloadChunk.length > LOOP_COPY_BYTES_MAX) buffer.set(payloadChunk, offset)
    else for (let i = 0; i < payloadChunk.length; i++) buffer[offset++] = payloadChunk[i] as number
    this.length += payloadChunk.length
  }

  /** Appends a quoted, escaped JSON string. */
  appendString(text: string): void {
    this.ensureCapacity(text.length + 2)
    const { buffer } = this
    let offset = this.length
    buffer[offset++] = QUOTE
    for (let i = 0; i < text.length; i++) {
      const code = text.charCodeAt(i)
      if (NEEDS_NO_ESCAPE[code] !== 1) return this.appendEscaped(text)
      buffer[offset++] = code
    }
    buffer[offset++] = QUOTE
    this.length = offset
  }

  /** Appends text without quotes or escapes. */
  text(text: string): void {
    this.ensureCapacity(3 * text.length)
    this.length += this.buffer.write(text, this.length)
  }

  /** Appends a non-negative integer. */
  appendInteger(value: number): void {
    if (value >= 10) this.appendInteger(Math.floor(value / 10))
    this.ensureCapacity(1)
    this.buffer[this.length++] = DIGIT_0 + (value % 10)
  }

  private appendEscaped(text: string): void {
    const json = escapeControls(JSON.stringify(text))
    this.ensureCapacity(3 * json.length)
    this.length += this.buffer.write(json, this.length)
  }

  private ensureCapacity(byteCount: number): void {
    const neededBytes = this.length + byteCount
    if (neededBytes <= this.buffer.length) return
    const largerBuffer = Buffer.allocUnsafeSlow(2 * neededBytes)
    largerBuffer.set(this.bytes)
    this.buffer = largerBuffer
  }
}
