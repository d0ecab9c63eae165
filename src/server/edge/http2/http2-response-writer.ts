import type {
  OutgoingHttpHeaders,
  ServerHttp2Stream,
  ServerStreamResponseOptions,
} from 'node:http2'
import type { BodyFraming } from '../../../http1/body/body-framing.ts'
import type { Fields } from '../../../http/fields.ts'
import type { ResponseHead } from '../../../http1/head/head-parser.ts'
import { renderErrorResponse, type ErrorResponse } from '../../../net/http/error-response.ts'
import type { Flushable, TurnFlush } from '../../../net/loop/turn-flush.ts'
import type {
  ResponseWriter,
  ResponseWriterHandler,
  SentResponse,
} from '../../../net/edge/client-request.ts'
import { grpcErrorFields } from './grpc-error.ts'

/** node:http2 throws for a higher status, which counts as a server error (RFC 9110 §15). */
const STATUS_MAX = 599

/** A head that waits for the end of the turn: a response without a body is one frame. */
interface WaitingHead {
  readonly headers: OutgoingHttpHeaders
  /** Trailers may follow the body. */
  readonly mayTrail: boolean
}

export interface Http2ResponseWriterOptions {
  readonly turn: TurnFlush
  /** The request is a gRPC call. */
  readonly isGrpc: boolean
  /** Resets the stream. */
  readonly abort: () => void
}

/** Writes a response on an HTTP/2 stream. */
export class Http2ResponseWriter implements ResponseWriter, Flushable {
  private readonly stream: ServerHttp2Stream
  private readonly options: Http2ResponseWriterOptions
  private waitingHead: WaitingHead | undefined
  private trailers: Fields = []
  private isDue = false
  hasBegun = false

  constructor(stream: ServerHttp2Stream, options: Http2ResponseWriterOptions) {
    this.stream = stream
    this.options = options
  }

  attach(handler: ResponseWriterHandler): void {
    this.stream.on('drain', () => handler.drained())
    this.stream.once('close', () => handler.closed())
  }

  informational({ status, fields }: ResponseHead): void {
    if (this.isOpen) this.stream.additionalHeaders(headersOf(fields, status))
  }

  head({ status, fields }: ResponseHead, framing: BodyFraming): void {
    this.hasBegun = true
    const headers = headersOf(fields, status > STATUS_MAX ? 502 : status)
    this.waitingHead = { headers, mayTrail: framing.kind === 'chunked' }
    this.flushSoon()
  }

  data(bytes: Uint8Array): boolean {
    if (!this.isOpen) return false
    if (this.waitingHead !== undefined) this.sendHead({ waitForTrailers: true })
    this.flushSoon()
    return this.stream.write(bytes)
  }

  end(trailers: Fields): void {
    if (!this.isOpen) return
    this.trailers = trailers
    if (this.waitingHead === undefined) this.stream.end()
    else if (trailers.length === 0) this.sendHead({ endStream: true })
    else {
      this.sendHead({ waitForTrailers: true })
      this.stream.end()
    }
  }

  private sendHead(options: ServerStreamResponseOptions): void {
    const { waitingHead, stream } = this
    if (waitingHead === undefined) return
    this.waitingHead = undefined
    const waitForTrailers = waitingHead.mayTrail && options.waitForTrailers === true
    if (waitForTrailers) {
      stream.once('wantTrailers', () => stream.sendTrailers(headersOf(this.trailers)))
    }
    stream.respond(waitingHead.headers, { ...options, waitForTrailers })
  }

  /** All pieces of a turn go to node:http2 in one call. */
  private flushSoon(): void {
    if (this.isDue) return
    this.isDue = true
    this.stream.cork()
    this.options.turn.add(this)
  }

  flushTurn(): void {
    this.isDue = false
    // The body may take minutes.
    if (this.isOpen) this.sendHead({ waitForTrailers: true })
    this.stream.uncork()
  }

  sendErrorResponse(errorResponse: ErrorResponse): SentResponse {
    const { stream } = this
    const { status } = errorResponse
    this.hasBegun = true
    if (this.options.isGrpc) {
      const fields = grpcErrorFields(errorResponse)
      if (this.isOpen) stream.respond(headersOf(fields, 200), { endStream: true })
      return { status, fields, byteCount: 0 }
    }
    const { fields, body } = renderErrorResponse(errorResponse)
    if (this.isOpen) {
      stream.respond(headersOf(fields, status))
      // node:http2 has ended a response to HEAD, a 204 and a 304.
      if (!stream.writableEnded) stream.end(body)
    }
    return { status, fields, byteCount: body.length }
  }

  abort(): void {
    this.options.abort()
  }

  /** node:http2 throws when something is written to a closed stream. */
  private get isOpen(): boolean {
    return !this.stream.closed && !this.stream.destroyed
  }
}

/** Fields that only HTTP/1.1 connections have; node:http2 throws if it is given one of them. */
const CONNECTION_FIELDS: ReadonlySet<string> = new Set([
  'connection',
  'http2-settings',
  'keep-alive',
  'proxy-connection',
  'te',
  'transfer-encoding',
  'upgrade',
])

/**
 * Fields as node:http2 takes them. It throws if some fields appear twice, so that values of the
 * same name are joined (RFC 9110 §5.3); only Set-Cookie cannot be joined. Trailers have no status.
 */
function headersOf(fields: Readonly<Fields>, status?: number): OutgoingHttpHeaders {
  const headers = Object.create(null) as OutgoingHttpHeaders
  if (status !== undefined) headers[':status'] = status
  const cookies: string[] = []
  for (let i = 0; i < fields.length; i += 2) {
    const name = (fields[i] as string).toLowerCase()
    const value = fields[i + 1] as string
    if (CONNECTION_FIELDS.has(name)) continue
    const before = headers[name]
    if (name === 'set-cookie') cookies.push(value)
    else headers[name] = typeof before === 'string' ? `${before}, ${value}` : value
  }
  if (cookies.length > 0) headers['set-cookie'] = cookies
  return headers
}
