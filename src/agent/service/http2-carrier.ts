import type { RawHeaders } from '#core/http/headers.ts'
import { isGrpc } from '#core/http/grpc.ts'
import { withoutHopByHop } from '#core/http/hop-by-hop.ts'
import { responseBodyFraming } from '#core/http1/body/body-framing.ts'
import type { ResponseHead as Http1ResponseHead } from '#core/http1/head/head-parser.ts'
import { HttpViolation } from '#core/http1/head/violation.ts'
import { INFORMATIONAL_RESPONSES_MAX } from '#core/http1/response-reader.ts'
import { type CloseCause, toForwardedResetCode } from '#core/http2/close-cause.ts'
import { DEFAULT_WINDOW_BYTES } from '#core/http2/frame/settings.ts'
import type { ResponseHead } from '#core/http2/message.ts'
import type { Stream, StreamHandler } from '#core/http2/stream/stream.ts'
import { Http2Error, requiresHttp1 } from '#io/net/pool/http2-error.ts'
import {
  frameResponse,
  expectsTrailers,
  toHttp2RequestHead,
  toHttp1ResponseHead,
} from '#io/net/pool/http2-heads.ts'
import type { PooledHttp2Connection } from '#io/net/pool/pooled-http2-connection.ts'
import { WindowCounter } from '#std/window-counter.ts'
import type { ConnectionRequest } from './http2-pools.ts'
import type { ServiceCarrier, ServiceCarrierHandler } from './service-carrier.ts'

/**
 * How long a single body byte is buffered on a shared connection, to be coalesced with later bytes.
 * nginx treats one-byte frames as a flood and closes the connection.
 */
const SINGLE_BYTE_DELAY_MS = 100

/**
 * Threshold for detecting a flood of tiny response chunks: this many small chunks per second. One
 * flow-control window can hold tens of thousands of such chunks, which causes head-of-line blocking
 * for other responses on the connection.
 */
const SMALL_CHUNK_FLOOD_THRESHOLDS = { chunkBytes: 64, chunks: 2_000 } as const

/**
 * Sends one request on a stream of an HTTP/2 connection. The tunnel carries HTTP/1.1, so this class
 * translates heads and trailers (RFC 9113 §8.3).
 *
 * Response bytes are written to the tunnel as they arrive. The service gets flow-control credit
 * only after the tunnel has sent those bytes, so at most one window is buffered.
 */
export class Http2Carrier implements ServiceCarrier {
  private readonly handler: ServiceCarrierHandler
  private readonly method: string
  /** Whether the tunnel accepts trailers after a response with a Content-Length. */
  private readonly acceptsTrailers: boolean
  private readonly connection: PooledHttp2Connection
  /** Whether the connection is shared with other clients' requests. */
  private readonly isShared: boolean
  private readonly stream: Stream
  private bufferedByte: { readonly byte: Uint8Array; readonly timer: NodeJS.Timeout } | undefined
  /** Request bytes that the service may discard unread, counted up to the initial window size. */
  private unreadBytes = 0
  private smallChunkCounter: WindowCounter | undefined
  /** True until the request body has ended. */
  private isSendingBody: boolean
  private informationalCount = 0
  /**
   * Response body bytes still expected. Infinity if the Content-Length is unknown or trailers may
   * follow.
   */
  private remainingBytes = Number.POSITIVE_INFINITY
  /** Response bytes buffered in the tunnel, for which the service has not been given credit. */
  private uncreditedBytes = 0
  /**
   * The response trailers, set once the whole response has been received. They are sent when
   * `uncreditedBytes` reaches 0.
   */
  private trailers: RawHeaders | undefined
  private isDone = false
  readonly isEstablished = true

  constructor(
    handler: ServiceCarrierHandler,
    { request, isShareable }: ConnectionRequest,
    connection: PooledHttp2Connection,
  ) {
    const { head, framing, acceptsTrailers, target, headers } = request
    this.handler = handler
    this.isShared = isShareable
    this.method = head.method
    this.connection = connection
    this.acceptsTrailers = acceptsTrailers
    const isEmpty = framing.kind === 'length' && framing.bytes === 0 && !framing.hasTrailers
    this.isSendingBody = framing.kind !== 'none' && !isEmpty
    const outgoingHead = toHttp2RequestHead(head.method, target, headers)
    this.stream = connection.request(outgoingHead, this.isSendingBody, this.events)
  }

  get needsDrain(): boolean {
    return this.stream.queuedBytes > 0
  }

  data(bytes: Uint8Array): void {
    const byte = this.takeBufferedByte()
    if (byte !== undefined) return this.send(Buffer.concat([byte, bytes]))
    if (bytes.length !== 1 || !this.isShared) return this.send(bytes)
    const timer = setTimeout(() => this.flushBufferedByte(), SINGLE_BYTE_DELAY_MS)
    this.bufferedByte = { byte: Uint8Array.from(bytes), timer }
  }

  end(trailers: RawHeaders): void {
    if (!this.isSendingBody) return
    this.isSendingBody = false
    this.flushBufferedByte()
    // Drop request trailers on shared connections. nginx closes the connection on any request
    // trailers, and haproxy on trailers that arrive after the response. A proxy may drop trailers
    // (RFC 9110 §6.5.1), and gRPC requests have none.
    const sentTrailers = this.isShared ? [] : withoutHopByHop(trailers)
    if (sentTrailers.length > 0) this.connection.retire()
    this.stream.end(sentTrailers)
  }

  resume(): void {
    if (this.isDone) return
    const { uncreditedBytes } = this
    this.uncreditedBytes = 0
    if (this.trailers !== undefined) this.handler.response.end(this.trailers)
    else if (uncreditedBytes > 0) this.stream.consumed(uncreditedBytes)
  }

  release(isRequestComplete: boolean): void {
    this.isDone = true
    if (isRequestComplete && !this.needsDrain) this.stream.finish()
    else this.connection.cancel(this.stream)
  }

  cancel(resetCode?: number): void {
    this.isDone = true
    this.connection.cancel(this.stream, resetCode)
  }

  private send(bytes: Uint8Array): void {
    const unreadCount = Math.min(bytes.length, DEFAULT_WINDOW_BYTES - this.unreadBytes)
    this.unreadBytes += unreadCount
    this.connection.addUnreadBytes(unreadCount)
    this.stream.write(bytes)
  }

  private takeBufferedByte(): Uint8Array | undefined {
    const { bufferedByte } = this
    if (bufferedByte === undefined) return undefined
    this.bufferedByte = undefined
    clearTimeout(bufferedByte.timer)
    return bufferedByte.byte
  }

  private flushBufferedByte(): void {
    const byte = this.takeBufferedByte()
    if (byte !== undefined) this.send(byte)
  }

  private readonly events: StreamHandler = {
    head: (head, hasBody) =>
      head.status < 200 ? this.onInformational(head) : this.onResponseHead(head, hasBody),
    data: (bytes) => this.onData(bytes),
    end: (trailers) => this.onComplete([...trailers]),
    drain: () => this.handler.drained(),
    closed: (cause) => this.onClosed(cause),
  }

  private onInformational(head: ResponseHead): void {
    const { handler } = this
    this.informationalCount += 1
    if (this.informationalCount <= INFORMATIONAL_RESPONSES_MAX) {
      handler.response.onInformational(toHttp1ResponseHead(head))
    } else {
      handler.onInvalidResponse(new HttpViolation('too-many-informational'))
    }
  }

  private onResponseHead(head: ResponseHead, hasBody: boolean): void {
    const { handler } = this
    const framedHead = this.chooseFraming(toHttp1ResponseHead(head), hasBody)
    if (framedHead instanceof HttpViolation) return handler.onInvalidResponse(framedHead)
    const { framing } = framedHead
    if (this.unreadBytes > 0 && isGrpc(head.headers))
      this.connection.addUnreadBytes(-this.unreadBytes)
    if (framing.kind === 'none') this.remainingBytes = 0
    if (framing.kind === 'length' && !expectsTrailers(head.headers))
      this.remainingBytes = framing.bytes
    handler.response.head(framedHead.head, framing)
    handler.response.flush()
  }

  private chooseFraming(
    head: Http1ResponseHead,
    hasBody: boolean,
  ): ReturnType<typeof frameResponse> {
    if (this.acceptsTrailers && hasBody) {
      const framing = responseBodyFraming(head, this.method)
      const hasLength = !(framing instanceof HttpViolation) && framing.kind === 'length'
      if (hasLength) return { head, framing: { ...framing, hasTrailers: true } }
    }
    return frameResponse(head, this.method, !hasBody)
  }

  private onData(bytes: Uint8Array): void {
    const { response } = this.handler
    if (bytes.length < SMALL_CHUNK_FLOOD_THRESHOLDS.chunkBytes && response.byteCount > 0)
      this.countSmallChunk()
    this.remainingBytes -= bytes.length
    this.uncreditedBytes += bytes.length
    response.data(bytes)
    if (response.writable) this.resume()
  }

  private countSmallChunk(): void {
    this.smallChunkCounter ??= new WindowCounter()
    if (this.smallChunkCounter.add(performance.now()) === SMALL_CHUNK_FLOOD_THRESHOLDS.chunks)
      this.connection.retire()
  }

  private onComplete(trailers: RawHeaders): void {
    this.trailers = trailers
    if (this.uncreditedBytes === 0) this.resume()
  }

  private onClosed(cause: CloseCause | undefined): void {
    const { handler, connection } = this
    connection.onStreamClosed(cause)
    if (this.isDone || cause === undefined || this.trailers !== undefined) return
    const hasResponse = handler.response.status !== 0
    const isConnectionClosed = cause.kind === 'lost' || cause.kind === 'peer-go-away'
    const isReset = cause.kind === 'peer-reset'
    if (this.remainingBytes === 0 && (isConnectionClosed || isReset)) return this.onComplete([])
    this.isDone = true
    const isRefused =
      isReset && requiresHttp1(cause) && !hasResponse && this.informationalCount === 0
    const closeCause: CloseCause = isRefused ? { ...cause, isUnprocessed: true } : cause
    // The service may have closed the connection as idle just before the request arrived.
    const mayBeUnread =
      isConnectionClosed && !hasResponse && connection.hasServedRequest && handler.isReplayable
    const isUnprocessed = closeCause.isUnprocessed === true
    if ((isUnprocessed || mayBeUnread) && handler.resend(isUnprocessed)) return
    const error = cause.kind === 'lost' ? connection.socketError : new Http2Error(closeCause)
    handler.lost(error, toForwardedResetCode(closeCause))
  }
}
