import { escapeControls } from '#std/terminal-text.ts'

/** The initial capacity, enough for an ordinary access log line. */
const INITIAL_CAPACITY_BYTES = 4_096

const RETAINED_BYTES_MAX = 65_536

const QUOTE = 0x22
const DIGIT_0 = 0x30

/** Lookup table of the ASCII characters that need no escaping in a JSON string (RFC 8259 §7). */
const NEEDS_NO_ESCAPE = Uint8Array.from({ length: 128 }, (_, code) =>
  code >= 0x20 && code !== QUOTE && code !== 0x5c && code !== 0x7f ? 1 : 0,
)

/** Views of lines up to this length are cached, since creating one costs more than a short copy. */
const CACHED_VIEW_BYTES_MAX = 512

/** Constant JSON text, such as a key, padded so that it can be copied four bytes at a time. */
export class JsonFragment {
  readonly byteLength: number
  readonly words: number[] = []

  constructor(json: string) {
    const bytes = Buffer.from(`${json}   `)
    this.byteLength = Buffer.byteLength(json)
    for (let i = 0; i < this.byteLength; i += 4) this.words.push(bytes.readInt32LE(i))
  }
}

/**
 * Builds JSON directly as bytes in a reusable buffer. Used for the access log, where building
 * strings would cost more than proxying the request.
 */
export class JsonByteWriter {
  private buffer = Buffer.allocUnsafeSlow(INITIAL_CAPACITY_BYTES)
  private dataView = new DataView(this.buffer.buffer)
  private readonly views = new Map<number, Uint8Array>()
  private length = 0

  /** The bytes written so far. Only valid until the next method call. */
  get bytes(): Uint8Array {
    const { length, views } = this
    let view = views.get(length)
    if (view === undefined) {
      view = this.buffer.subarray(0, length)
      if (length <= CACHED_VIEW_BYTES_MAX) views.set(length, view)
    }
    return view
  }

  get byteLength(): number {
    return this.length
  }

  /**
   * Discards all but the first `keptBytes`. Shrinks the buffer if an unusually long line made it
   * grow.
   */
  clear(keptBytes = 0): void {
    this.length = keptBytes
    if (this.buffer.length > RETAINED_BYTES_MAX) this.resize(keptBytes + INITIAL_CAPACITY_BYTES)
  }

  appendFragment({ words, byteLength }: JsonFragment): void {
    this.ensureCapacity(4 * words.length)
    const { dataView, length } = this
    for (let i = 0; i < words.length; i++)
      dataView.setInt32(length + 4 * i, words[i] as number, true)
    this.length = length + byteLength
  }

  /** Appends pre-encoded JSON. */
  appendRaw(bytes: Uint8Array): void {
    this.ensureCapacity(bytes.length)
    this.buffer.set(bytes, this.length)
    this.length += bytes.length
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
    if (neededBytes > this.buffer.length) this.resize(2 * neededBytes)
  }

  private resize(capacity: number): void {
    const buffer = Buffer.allocUnsafeSlow(capacity)
    buffer.set(this.bytes)
    this.buffer = buffer
    this.dataView = new DataView(buffer.buffer)
    this.views.clear()
  }
}
