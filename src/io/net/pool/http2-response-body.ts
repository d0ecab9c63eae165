import { type ClientHttp2Stream, constants } from 'node:http2'
import type { BodyFraming } from '#core/http1/body/body-framing.ts'

export interface Http2BodyHandler {
  /** Receives body data. Return false to pause the body until `resume` is called. */
  readonly data: (bytes: Uint8Array) => boolean
  /** Called only for a complete body, before other listeners receive the stream's `close` event. */
  readonly end: () => void
}

/**
 * Reads a response body from a node:http2 stream and detects truncation. Node offers no reliable
 * signal: neither the `end` event nor an `rstCode` of 0 distinguishes a complete body from a
 * truncated one.
 */
export class Http2ResponseBody {
  private readonly stream: ClientHttp2Stream
  /** The body's handler. Undefined before `read`, and after the body ends or is cancelled. */
  private handler: Http2BodyHandler | undefined
  private hasEndStream = false
  private remainingBytes = Number.POSITIVE_INFINITY

  /** `stream` must not have received anything yet. */
  constructor(stream: ClientHttp2Stream) {
    this.stream = stream
    // No event or property exposes END_STREAM. To detect it, intercept `push`: Node pushes EOF to a
    // stream that is still open only on END_STREAM. After a reset or a lost connection, Node closes
    // the stream first.
    const push = stream.push.bind(stream)
    stream.push = (chunk: unknown, encoding) => {
      if (chunk === null && !stream.closed) this.hasEndStream = true
      return push(chunk, encoding)
    }
    stream.on('end', () => this.onEnd())
    stream.prependListener('close', () => this.onClose())
  }

  /** Starts reading the body. Call after the response head has arrived. */
  read(framing: BodyFraming, handler: Http2BodyHandler): void {
    this.handler = handler
    if (framing.kind === 'none') this.remainingBytes = 0
    if (framing.kind === 'length') this.remainingBytes = framing.bytes
    this.stream.on('data', (bytes: Buffer) => this.onData(bytes))
  }

  resume(): void {
    // Resuming before `read` would discard the first bytes of the body.
    if (this.handler !== undefined) this.stream.resume()
  }

  /** Cancels the stream in both directions. The handler is not called again. */
  cancel(): void {
    this.handler = undefined
    // Close asynchronously: Node 22 crashes if a stream that is waiting for trailers is closed
    // while its frames are being parsed.
    setImmediate(() => this.stream.close(constants.NGHTTP2_CANCEL))
    // Node retains a cleanly closed stream until all its data has been read.
    this.stream.resume()
  }

  private onData(bytes: Buffer): void {
    this.remainingBytes -= bytes.length
    if (this.handler?.data(bytes) === false) this.stream.pause()
  }

  private get isComplete(): boolean {
    return this.hasEndStream || this.remainingBytes === 0
  }

  private onEnd(): void {
    const { handler, stream } = this
    this.handler = undefined
    if (this.isComplete) handler?.end()
    // After a NO_ERROR reset, Node would wait forever for an upload blocked by flow control.
    if (stream.closed && stream.rstCode === constants.NGHTTP2_NO_ERROR) stream.destroy()
  }

  /** Delivers the remaining data (about one window) of a paused stream whose connection closed. */
  private onClose(): void {
    const { stream } = this
    if (this.handler === undefined || !this.isComplete) return
    stream.removeAllListeners('data')
    for (let bytes: unknown = stream.read(); Buffer.isBuffer(bytes); bytes = stream.read()) {
      this.onData(bytes)
    }
    this.onEnd()
  }
}
