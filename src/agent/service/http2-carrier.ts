import { type ClientHttp2Stream, constants } from 'node:http2'
import type { Fields } from '../../http/fields.ts'
import { withoutHopByHop } from '../../http/hop-by-hop.ts'
import { HttpViolation } from '../../http1/head/violation.ts'
import type { PooledHttp2Connection } from '../../net/pool/pooled-http2-connection.ts'
import {
  framedResponse,
  responseHead,
  sendFields,
  sendRequestHead,
} from '../../net/pool/http2-fields.ts'
import { Http2ResponseBody } from '../../net/pool/http2-response-body.ts'
import type { ServiceCarrier, ServiceCarrierHandler } from './service-carrier.ts'
import type { ServiceRequest } from './service-request.ts'

const { NGHTTP2_FLAG_END_STREAM } = constants

const NO_TRAILERS: Fields = []

/**
 * One request on a stream of an HTTP/2 connection. Requests and responses are HTTP/1.1 in the
 * tunnel, so their heads and trailers are translated here (RFC 9113 §8.3).
 */
export class Http2Carrier implements ServiceCarrier {
  private readonly handler: ServiceCarrierHandler
  /** Of the request. */
  private readonly method: string
  private readonly connection: PooledHttp2Connection
  private readonly stream: ClientHttp2Stream
  private readonly body: Http2ResponseBody
  private requestTrailers: Fields = NO_TRAILERS
  private responseTrailers: Fields = NO_TRAILERS
  private error: Error | undefined
  private isOver = false

  /** Throws when node:http2 refuses the request. */
  constructor(
    handler: ServiceCarrierHandler,
    request: ServiceRequest,
    connection: PooledHttp2Connection,
  ) {
    this.handler = handler
    this.method = request.head.method
    this.connection = connection
    const { framing, target, fields } = request
    const options = {
      endStream: framing.kind === 'none' || (framing.kind === 'length' && framing.bytes === 0),
      waitForTrailers: framing.kind === 'chunked',
    }
    const stream = sendRequestHead({ method: this.method, target, fields }, (headers) =>
      connection.request(headers, options),
    )
    this.stream = stream
    this.body = new Http2ResponseBody(stream)
    stream.on('wantTrailers', () => this.sendTrailers())
    stream.on('headers', (_headers: unknown, _flags: unknown, lines: Fields) =>
      this.informational(lines),
    )
    stream.on('response', (_headers: unknown, flags: number, lines: Fields) =>
      this.responded(flags, lines),
    )
    stream.on('trailers', (_headers: unknown, _flags: unknown, lines: Fields) => {
      this.responseTrailers = lines
    })
    stream.on('drain', () => handler.drained())
    stream.on('error', (error) => {
      this.error = error
    })
    stream.on('close', () => this.closed())
  }

  get needsDrain(): boolean {
    return this.stream.writableNeedDrain
  }

  data(bytes: Uint8Array): void {
    if (this.stream.writable) this.stream.write(bytes)
  }

  end(trailers: Fields): void {
    this.requestTrailers = trailers
    if (this.stream.writable) this.stream.end()
  }

  pause(): void {
    this.stream.pause()
  }

  resume(): void {
    this.body.resume()
  }

  release(isRequestComplete: boolean): void {
    this.isOver = true
    if (!isRequestComplete) this.body.cancel()
  }

  cancel(): void {
    this.isOver = true
    this.body.cancel()
  }

  private sendTrailers(): void {
    sendFields(withoutHopByHop(this.requestTrailers), (headers) =>
      this.stream.sendTrailers(headers),
    )
  }

  private informational(lines: Fields): void {
    if (!this.isOver) this.handler.response.informational(responseHead(lines))
  }

  private responded(flags: number, lines: Fields): void {
    if (this.isOver) return
    const { handler } = this
    const { response } = handler
    const isEmpty = (flags & NGHTTP2_FLAG_END_STREAM) !== 0
    const framed = framedResponse(responseHead(lines), this.method, isEmpty)
    if (framed instanceof HttpViolation) return handler.refusedResponse(framed)
    response.head(framed.head, framed.framing)
    response.flush()
    if (this.isOver) return
    this.body.read(framed.framing, {
      data: (bytes) => {
        response.data(bytes)
        return response.writable
      },
      end: () => response.end(this.responseTrailers),
    })
  }

  private closed(): void {
    if (this.isOver) return
    this.isOver = true
    const { handler, connection, stream } = this
    const hasResponse = handler.response.status !== 0
    // The service may have closed a connection that was idle before the request arrived.
    const mayBeUnread = connection.hasServed && handler.isReplayable
    if (!hasResponse && (connection.hasRefused(stream) || mayBeUnread) && handler.resend()) return
    handler.lost(this.error)
  }
}
