import type { Fields } from '../../../http/fields.ts'
import type { BodyHandler } from '../../../http1/body/body-decoder.ts'
import type { Stream } from '../../../http2/stream/stream.ts'
import type { RequestBody } from '../../../net/edge/client-request.ts'

/** Pieces that are a smaller share of their read are copied. */
const VIEW_SHARE_MIN = 1 / 8

/** The body of a request on an HTTP/2 stream. The client gets credit for bytes that are read. */
export class Http2RequestBody implements RequestBody {
  private readonly stream: Stream
  private handler: BodyHandler | undefined
  /** Bytes that arrived while nothing read them. */
  private held: Uint8Array[] = []
  /** Set from the end of the body until the handler has heard of it. */
  private trailers: Fields | undefined
  private isPassing = false
  private isDiscarded = false
  isComplete: boolean
  isPaused = false

  constructor(stream: Stream, hasBody: boolean) {
    this.stream = stream
    this.isComplete = !hasBody
    if (!hasBody) this.trailers = []
  }

  read(handler: BodyHandler): void {
    this.handler = handler
    this.resume()
  }

  pause(): void {
    this.isPaused = true
  }

  resume(): void {
    this.isPaused = false
    this.pass()
  }

  /** Asks the client to stop, when it has the whole response (RFC 9113 §8.1). */
  discard(): void {
    if (this.isDiscarded) return
    this.isDiscarded = true
    this.held = []
    this.trailers = undefined
    this.stream.finish()
  }

  // Called by the request.

  data(bytes: Uint8Array): void {
    this.held.push(bytes)
    this.pass()
  }

  end(trailers: Readonly<Fields>): void {
    this.isComplete = true
    this.trailers = [...trailers]
    this.pass()
  }

  /** The handler and the stream may call back, so only the outermost call passes bytes on. */
  private pass(): void {
    const { handler } = this
    if (handler === undefined || this.isPassing) return
    this.isPassing = true
    while (!this.isPaused && this.held.length > 0) {
      const bytes = this.held.shift() as Uint8Array
      handler.data(compacted(bytes))
      this.stream.consumed(bytes.length)
    }
    this.isPassing = false
    const { trailers } = this
    if (trailers === undefined || this.held.length > 0) return
    this.trailers = undefined
    handler.end(trailers)
  }
}

/** A piece of a body is a view of its whole read, which stays in memory as long as the piece. */
function compacted(bytes: Uint8Array): Uint8Array {
  return bytes.length < VIEW_SHARE_MIN * bytes.buffer.byteLength ? new Uint8Array(bytes) : bytes
}
