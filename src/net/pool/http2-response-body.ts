import { type ClientHttp2Stream, constants } from 'node:http2'
import type { BodyFraming } from '../../http1/body/body-framing.ts'

export interface Http2BodyHandler {
  /** Returning false pauses the body until `resume`. */
  readonly data: (bytes: Uint8Array) => boolean
  /** Called for a whole body only, and before other listeners get the stream's `close`. */
  readonly end: () => void
}

/**
 * Reads the body of a response from a stream of node:http2, and tells a whole body from a truncated
 * one. Node does not: both may have an `end` event and an `rstCode` of 0, and both may lack them.
 */
export class Http2ResponseBody {
  private readonly stream: ClientHttp2Stream
  /** Set from the head of the response until its end or its cancellation. */
  private handler: Http2BodyHandler | undefined
  private hasEndStream = false
  private missingBytes = Number.POSITIVE_INFINITY

  /** `stream` must not have received anything yet. */
  constructor(stream: ClientHttp2Stream) {
    this.stream = stream
    // No event or property shows END_STREAM. But only for this flag does Node push the end while
    // the stream is still open: after a reset or a lost connection it closes the stream first.
    const push = stream.push.bind(stream)
    stream.push = (chunk: unknown, encoding) => {
      if (chunk === null && !stream.closed) this.hasEndStream = true
      return push(chunk, encoding)
    }
    stream.on('end', () => this.ended())
    stream.prependListener('close', () => this.closed())
  }

  /** Begins to read, after the head of the response. */
  read(framing: BodyFraming, handler: Http2BodyHandler): void {
    this.handler = handler
    if (framing.kind === 'none') this.missingBytes = 0
    if (framing.kind === 'length') this.missingBytes = framing.bytes
    this.stream.on('data', (bytes: Buffer) => this.received(bytes))
  }

  resume(): void {
    // Before there is a response, this would discard its first bytes.
    if (this.handler !== undefined) this.stream.resume()
  }

  /** Ends the stream in both directions. The handler is not called again. */
  cancel(): void {
    this.handler = undefined
    // Node 22 aborts if a stream that waits for trailers is closed while its frames are being read.
    setImmediate(() => this.stream.close(constants.NGHTTP2_CANCEL))
    // Node keeps a stream that has closed without an error until all of it is read.
    this.stream.resume()
  }

  private received(bytes: Buffer): void {
    this.missingBytes -= bytes.length
    if (this.handler?.data(bytes) === false) this.stream.pause()
  }

  private get isWhole(): boolean {
    return this.hasEndStream || this.missingBytes === 0
  }

  private ended(): void {
    const { handler, stream } = this
    this.handler = undefined
    if (this.isWhole) handler?.end()
    // After a reset with NO_ERROR, Node would wait for ever for an upload that has no credit.
    if (stream.closed && stream.rstCode === constants.NGHTTP2_NO_ERROR) stream.destroy()
  }

  /** A paused stream closes with its connection. It still has its unread bytes: about a window. */
  private closed(): void {
    const { stream } = this
    if (this.handler === undefined || !this.isWhole) return
    stream.removeAllListeners('data')
    for (let bytes: unknown = stream.read(); Buffer.isBuffer(bytes); bytes = stream.read()) {
      this.received(bytes)
    }
    this.ended()
  }
}
