import { escapeControls } from '../std/terminal-text.ts'

/** The initial capacity; lines of ordinary requests are shorter. */
const BYTES_MIN = 4_096

const BYTES_KEPT_MAX = 65_536

const SHORT_BYTES = 64

const QUOTE = 0x22
const DIGIT_0 = 0x30

/** Whether each ASCII character needs no escape in a JSON string (RFC 8259 §7). */
const STANDS_FOR_ITSELF = Uint8Array.from({ length: 128 }, (_, code) =>
  code >= 0x20 && code !== QUOTE && code !== 0x5c && code !== 0x7f ? 1 : 0,
)

/**
 * Builds JSON piece by piece as bytes in a buffer that is reused: for the access log, where strings
 * would cost more than the request.
 */
export class JsonBytes {
  private buffer = Buffer.allocUnsafeSlow(BYTES_MIN)
  private length = 0

  /** The bytes written so far. Valid until the next call of any method. */
  get bytes(): Uint8Array {
    return this.buffer.subarray(0, this.length)
  }

  get byteLength(): number {
    return this.length
  }

  /** Starts a new text. A buffer that grew large for a rare long text is dropped. */
  clear(): void {
    this.length = 0
    if (this.buffer.length > BYTES_KEPT_MAX) this.buffer = Buffer.allocUnsafeSlow(BYTES_MIN)
  }

  /** Appends encoded JSON. */
  raw(piece: Uint8Array): void {
    this.makeRoom(piece.length)
    const { buffer } = this
    let at = this.length
    // For short pieces a loop is faster than `set`.
    if (piece.length > SHORT_BYTES) buffer.set(piece, at)
    else for (let i = 0; i < piece.length; i++) buffer[at++] = piece[i] as number
    this.length += piece.length
  }

  /** Appends a string with quotes. */
  string(text: string): void {
    this.makeRoom(text.length + 2)
    const { buffer } = this
    let at = this.length
    buffer[at++] = QUOTE
    for (let i = 0; i < text.length; i++) {
      const code = text.charCodeAt(i)
      if (STANDS_FOR_ITSELF[code] !== 1) return this.escaped(text)
      buffer[at++] = code
    }
    buffer[at++] = QUOTE
    this.length = at
  }

  /** Appends text without quotes or escapes. */
  text(text: string): void {
    this.makeRoom(3 * text.length)
    this.length += this.buffer.write(text, this.length)
  }

  /** Appends a non-negative integer. */
  integer(value: number): void {
    if (value >= 10) this.integer(Math.floor(value / 10))
    this.makeRoom(1)
    this.buffer[this.length++] = DIGIT_0 + (value % 10)
  }

  private escaped(text: string): void {
    const json = escapeControls(JSON.stringify(text))
    this.makeRoom(3 * json.length)
    this.length += this.buffer.write(json, this.length)
  }

  private makeRoom(byteCount: number): void {
    const needed = this.length + byteCount
    if (needed <= this.buffer.length) return
    const larger = Buffer.allocUnsafeSlow(2 * needed)
    larger.set(this.bytes)
    this.buffer = larger
  }
}
