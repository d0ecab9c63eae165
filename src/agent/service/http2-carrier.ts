import type { Fields } from '../../http/fields.ts'
import { withoutHopByHop } from '../../http/hop-by-hop.ts'
import { responseBodyFraming } from '../../http1/body/body-framing.ts'
import type { ResponseHead as Http1ResponseHead } from '../../http1/head/head-parser.ts'
import { HttpViolation } from '../../http1/head/violation.ts'
import { INFORMATIONAL_MAX } from '../../http1/response-reader.ts'
import { type Cause, passedCode } from '../../http2/cause.ts'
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
import type { ServiceCarrier, ServiceCarrierHandler } from './service-carrier.ts'
import type { ServiceRequest } from './service-request.ts'

/**
 * One request on a stream of an HTTP/2 connection. Requests and responses are HTTP/1.1 in the
 * tunnel, so their heads and trailers are translated here (RFC 9113 §8.3).
 *
 * Bytes of the response go to the tunnel as they arrive. The service gets credit for them when the
 * tunnel has sent them, so at most one window waits there.
 */
export class Http2Carrier implements ServiceCarrier {
  private readonly handler: ServiceCarrierHandler
  /** Of the request. */
  private readonly method: string
  /** Whether the tunnel takes trailers behind a response with a length. */
  private readonly takesTrailers: boolean
  private readonly connection: PooledHttp2Connection
  private readonly stream: Stream
  /** Whether the request's body has yet to end. */
  private isSending: boolean
  private informationalCount = 0
  /** The bytes that the response must still have, if its length alone can show that it is whole. */
  private missingBytes = Number.POSITIVE_INFINITY
  /** Bytes of the response that wait in the tunnel. */
  private owedBytes = 0
  /** Set when the response is whole. It ends when no bytes are owed. */
  private trailers: Fields | undefined
  private isOver = false

  constructor(
    handler: ServiceCarrierHandler,
    { head, framing, takesTrailers, target, fields }: ServiceRequest,
    connection: PooledHttp2Connection,
  ) {
    this.handler = handler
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
    this.stream.write(bytes)
  }

  end(trailers: Fields): void {
    if (!this.isSending) return
    this.isSending = false
    this.stream.end(withoutHopByHop(trailers))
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
    this.missingBytes -= bytes.length
    this.owedBytes += bytes.length
    response.data(bytes)
    if (response.writable) this.resume()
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
    // The service may have closed a connection that was idle before the request arrived.
    const mayBeUnread = hasLeft && !hasResponse && connection.hasServed && handler.isReplayable
    const isUnprocessed = ending.isUnprocessed === true
    if ((isUnprocessed || mayBeUnread) && handler.resend(isUnprocessed)) return
    const error = cause.kind === 'lost' ? connection.socketError : new Http2Error(ending)
    handler.lost(error, passedCode(ending))
  }
}
