import type { Fields } from '../../http/fields.ts'
import { isGrpc } from '../../http/grpc.ts'
import { withoutHopByHop } from '../../http/hop-by-hop.ts'
import { responseBodyFraming } from '../../http1/body/body-framing.ts'
import type { ResponseHead as Http1ResponseHead } from '../../http1/head/head-parser.ts'
import { HttpViolation } from '../../http1/head/violation.ts'
import { INFORMATIONAL_MAX } from '../../http1/response-reader.ts'
import { type Cause, passedCode } from '../../http2/cause.ts'
import { DEFAULT_WINDOW_BYTES } from '../../http2/frame/settings.ts'
import type { ResponseHead } from '../../http2/message.ts'
import type { Stream, StreamHandler } from '../../http2/stream/stream.ts'
import { Http2Error, requiresHttp1 } from '../../net/pool/http2-error.ts'
import {
  framedResponse,
  promisesTrailers,
  requestHead,
  responseHead,
} from '../../net/pool/http2-fields.ts'
import type { PooledHttp2Connection } from '../../net/pool/pooled-http2-connection.ts'
import { WindowCounter } from '../../std/window-counter.ts'
import type { Demand } from './http2-pools.ts'
import type { ServiceCarrier, ServiceCarrierHandler } from './service-carrier.ts'

/**
 * How long a single body byte is held back on a shared connection, waiting for more. nginx treats
 * one-byte frames as a flood and closes the connection.
 */
const LONE_BYTE_MS = 100

/**
 * A response counts as trickling if it sends this many small chunks within a second. One window can
 * hold tens of thousands of them, and other responses on the connection would queue behind them
 * all.
 */
const TRICKLE = { pieceBytes: 64, pieces: 2_000 } as const

/**
 * Sends one request on a stream of an HTTP/2 connection. The tunnel carries HTTP/1.1, so this class
 * translates heads and trailers (RFC 9113 §8.3).
 *
 * Response bytes are written to the tunnel as they arrive. The service gets flow-control credit for
 * them once the tunnel has sent them, so at most one window is buffered.
 */
export class Http2Carrier implements ServiceCarrier {
  private readonly handler: ServiceCarrierHandler
  /** The request method. */
  private readonly method: string
  /** Whether the tunnel accepts trailers after a response with a Content-Length. */
  private readonly takesTrailers: boolean
  private readonly connection: PooledHttp2Connection
  /** Whether the connection is shared with other clients' requests. */
  private readonly isShared: boolean
  private readonly stream: Stream
  private lone: { readonly byte: Uint8Array; readonly timer: NodeJS.Timeout } | undefined
  /** Request bytes that the service may discard unread, counted up to the initial window size. */
  private unreadBytes = 0
  private smallPieces: WindowCounter | undefined
  /** True until the request body has ended. */
  private isSending: boolean
  private informationalCount = 0
  /** Response bytes still expected. Infinite unless the length alone proves completeness. */
  private missingBytes = Number.POSITIVE_INFINITY
  /** Response bytes buffered in the tunnel, for which the service has not been given credit. */
  private owedBytes = 0
  /** Set once the response is complete. The response ends when `uncreditedBytes` reaches 0. */
  private trailers: Fields | undefined
  private isOver = false
  readonly isEstablished = true

  constructor(
    handler: ServiceCarrierHandler,
    { request, isOrdinary }: Demand,
    connection: PooledHttp2Connection,
  ) {
    const { head, framing, takesTrailers, target, fields } = request
    this.handler = handler
    this.isShared = isOrdinary
    this.method = head.method
    this.connection = connection
    this.takesTrailers = takesTrailers
    const isEmpty = framing.kind === 'length' && framing.bytes === 0 && !framing.hasTrailers
    this.isSending = framing.kind !== 'none' && !isEmpty
    const sent = requestHead(head.method, target, fields)
    this.stream = connection.request(sent, this.isSending, this.events)
  }

  get needsDrain(): boolean {
    return this.stream.queuedBytes > 0
  }

  data(bytes: Uint8Array): void {
    const byte = this.takeLoneByte()
    if (byte !== undefined) return this.send(Buffer.concat([byte, bytes]))
    if (bytes.length !== 1 || !this.isShared) return this.send(bytes)
    const timer = setTimeout(() => this.sendLoneByte(), LONE_BYTE_MS)
    this.lone = { byte: Uint8Array.from(bytes), timer }
  }

  end(trailers: Fields): void {
    if (!this.isSending) return
    this.isSending = false
    this.sendLoneByte()
    // nginx closes the connection on request trailers, and haproxy does if they arrive after its
    // response. A proxy may drop trailers (RFC 9110 §6.5.1), and gRPC requests have none.
    const sent = this.isShared ? [] : withoutHopByHop(trailers)
    if (sent.length > 0) this.connection.retire()
    this.stream.end(sent)
  }

  resume(): void {
    if (this.isOver) return
    const { owedBytes } = this
    this.owedBytes = 0
    if (this.trailers !== undefined) this.handler.response.end(this.trailers)
    else if (owedBytes > 0) this.stream.consumed(owedBytes)
  }

  release(isRequestComplete: boolean): void {
    this.isOver = true
    if (isRequestComplete && !this.needsDrain) this.stream.finish()
    else this.connection.cancel(this.stream)
  }

  cancel(resetCode?: number): void {
    this.isOver = true
    this.connection.cancel(this.stream, resetCode)
  }

  private send(bytes: Uint8Array): void {
    const counted = Math.min(bytes.length, DEFAULT_WINDOW_BYTES - this.unreadBytes)
    this.unreadBytes += counted
    this.connection.countUnread(counted)
    this.stream.write(bytes)
  }

  private takeLoneByte(): Uint8Array | undefined {
    const { lone } = this
    if (lone === undefined) return undefined
    this.lone = undefined
    clearTimeout(lone.timer)
    return lone.byte
  }

  private sendLoneByte(): void {
    const byte = this.takeLoneByte()
    if (byte !== undefined) this.send(byte)
  }

  private readonly events: StreamHandler = {
    head: (head, hasBody) =>
      head.status < 200 ? this.informational(head) : this.responded(head, hasBody),
    data: (bytes) => this.received(bytes),
    end: (trailers) => this.completed([...trailers]),
    drain: () => this.handler.drained(),
    closed: (cause) => this.closed(cause),
  }

  private informational(head: ResponseHead): void {
    const { handler } = this
    this.informationalCount += 1
    if (this.informationalCount <= INFORMATIONAL_MAX) {
      handler.response.informational(responseHead(head))
    } else {
      handler.refusedResponse(new HttpViolation('too-many-informational'))
    }
  }

  private responded(head: ResponseHead, hasBody: boolean): void {
    const { handler } = this
    const framed = this.framed(responseHead(head), hasBody)
    if (framed instanceof HttpViolation) return handler.refusedResponse(framed)
    const { framing } = framed
    if (this.unreadBytes > 0 && isGrpc(head.fields)) this.connection.countUnread(-this.unreadBytes)
    if (framing.kind === 'none') this.missingBytes = 0
    if (framing.kind === 'length' && !promisesTrailers(head.fields))
      this.missingBytes = framing.bytes
    handler.response.head(framed.head, framing)
    handler.response.flush()
  }

  private framed(head: Http1ResponseHead, hasBody: boolean): ReturnType<typeof framedResponse> {
    if (this.takesTrailers && hasBody) {
      const framing = responseBodyFraming(head, this.method)
      const hasLength = !(framing instanceof HttpViolation) && framing.kind === 'length'
      if (hasLength) return { head, framing: { ...framing, hasTrailers: true } }
    }
    return framedResponse(head, this.method, !hasBody)
  }

  private received(bytes: Uint8Array): void {
    const { response } = this.handler
    if (bytes.length < TRICKLE.pieceBytes && response.byteCount > 0) this.countSmallPiece()
    this.missingBytes -= bytes.length
    this.owedBytes += bytes.length
    response.data(bytes)
    if (response.writable) this.resume()
  }

  private countSmallPiece(): void {
    this.smallPieces ??= new WindowCounter()
    if (this.smallPieces.add(performance.now()) === TRICKLE.pieces) this.connection.retire()
  }

  private completed(trailers: Fields): void {
    this.trailers = trailers
    if (this.owedBytes === 0) this.resume()
  }

  private closed(cause: Cause | undefined): void {
    const { handler, connection } = this
    connection.streamClosed(cause)
    if (this.isOver || cause === undefined || this.trailers !== undefined) return
    const hasResponse = handler.response.status !== 0
    const hasLeft = cause.kind === 'lost' || cause.kind === 'peer-go-away'
    const isReset = cause.kind === 'peer-reset'
    if (this.missingBytes === 0 && (hasLeft || isReset)) return this.completed([])
    this.isOver = true
    const isRefused =
      isReset && requiresHttp1(cause) && !hasResponse && this.informationalCount === 0
    const ending: Cause = isRefused ? { ...cause, isUnprocessed: true } : cause
    // The service may have closed the connection as idle just before the request arrived.
    const mayBeUnread = hasLeft && !hasResponse && connection.hasServed && handler.isReplayable
    const isUnprocessed = ending.isUnprocessed === true
    if ((isUnprocessed || mayBeUnread) && handler.resend(isUnprocessed)) return
    const error = cause.kind === 'lost' ? connection.socketError : new Http2Error(ending)
    handler.lost(error, passedCode(ending))
  }
}
