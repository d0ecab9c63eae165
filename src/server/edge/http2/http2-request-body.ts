import { constants, type ServerHttp2Stream } from 'node:http2'
import type { BodyHandler } from '../../../http1/body/body-decoder.ts'
import type { RequestBody } from '../../../net/edge/client-request.ts'
import type { ReceivedStream } from './received-stream.ts'

/** Pieces that are a smaller share of their read are copied. */
const VIEW_SHARE_MIN = 1 / 8

/** The connection that a body arrives on. */
interface BodyConnection {
  receivedBody(byteCount: number): void
}

/**
 * The body of a request on an HTTP/2 stream. While it is paused the client gets no credit for more
 * than the stream's window.
 *
 * A stream without a body is never read: node:http2 would then destroy it before its last write has
 * completed, which creates an error with a stack trace for each response.
 */
export class Http2RequestBody implements RequestBody {
  private readonly connection: BodyConnection
  private readonly received: ReceivedStream
  private readonly stream: ServerHttp2Stream
  private readonly hasBody: boolean
  private isDiscarded = false

  constructor(connection: BodyConnection, received: ReceivedStream, hasBody: boolean) {
    this.connection = connection
    this.received = received
    this.stream = received.stream
    this.hasBody = hasBody
  }

  get isComplete(): boolean {
    return !this.hasBody || this.stream.readableEnded
  }

  get isPaused(): boolean {
    return this.stream.isPaused()
  }

  read(handler: BodyHandler): void {
    this.stream.on('data', (bytes: Buffer) => {
      this.connection.receivedBody(bytes.length)
      if (!this.isDiscarded) handler.data(compacted(bytes))
    })
    // node:http2 also ends the body of a stream that the client resets with NO_ERROR.
    const ended = (): void => {
      if (!this.isDiscarded && !this.stream.aborted) handler.end(this.received.trailers)
    }
    // An empty body ends without a reader.
    if (this.stream.readableEnded) process.nextTick(ended)
    else this.stream.once('end', ended)
  }

  pause(): void {
    this.stream.pause()
  }

  resume(): void {
    this.stream.resume()
  }

  /** Asks the client to stop, when it has the whole response (RFC 9113 §8.1). */
  discard(): void {
    const { stream } = this
    this.isDiscarded = true
    stream.resume()
    // node:http2 asks for trailers after `finish`, and sends them in a `setImmediate`.
    const stop = (): void => void setImmediate(() => stream.close(constants.NGHTTP2_NO_ERROR))
    if (stream.listenerCount('wantTrailers') > 0) stream.once('wantTrailers', stop)
    else if (stream.writableFinished) stop()
    else stream.once('finish', stop)
  }
}

/** A piece of a body is a view of its whole read, which stays in memory as long as the piece. */
function compacted(bytes: Uint8Array): Uint8Array {
  return bytes.length < VIEW_SHARE_MIN * bytes.buffer.byteLength ? new Uint8Array(bytes) : bytes
}
