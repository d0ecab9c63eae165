import type { Socket } from 'node:net'
import { fieldValue, type Fields } from '../../../http/fields.ts'
import { isGrpc } from '../../../http/grpc.ts'
import { type Cause, type CauseKind, passedCode } from '../../../http2/cause.ts'
import { ErrorCode } from '../../../http2/frame/frame.ts'
import type { RequestHead } from '../../../http2/message.ts'
import type { Stream } from '../../../http2/stream/stream.ts'
import type {
  ClientRequest,
  ReceivedHead,
  Expectation,
  InFlight,
} from '../../../net/edge/client-request.ts'
import { violationResponse } from '../../../net/edge/violation-response.ts'
import {
  badRequest,
  ERROR_REPLIES,
  requestError,
  type LocalReply,
} from '../../../net/http/local-reply.ts'
import type { Flushable } from '../../../net/loop/turn-flush.ts'
import { GrpcResponseWriter } from './grpc-response-writer.ts'
import { readHttp2Head } from './http2-head.ts'
import { Http2RequestBody } from './http2-request-body.ts'
import { Http2ResponseWriter } from './http2-response-writer.ts'

/** The connection that a request arrived on. */
export interface RequestConnection {
  readonly socket: Socket
  /** Flushes at the end of the turn, before the connection writes. */
  later(flushable: Flushable): void
  /** The stream of a request has closed. */
  ended(cause: Cause | undefined, wasPassed: boolean): void
}

interface Received {
  readonly head: RequestHead
  readonly hasBody: boolean
  readonly fieldsMax: number
}

/** How the log names the end of a stream that the node has reset. The client gets none of them. */
const ENDINGS = {
  'peer-reset': undefined,
  'peer-go-away': undefined,
  lost: undefined,
  protocol: badRequest('malformed http/2 frames'),
  malformed: badRequest('malformed request'),
  'head-too-large': violationResponse('head-too-large'),
  flood: requestError(429, 'flood'),
  'held-too-much': requestError(503, 'too many buffered bytes'),
  stalled: { ...requestError(408, 'write timeout'), cause: 'client_timeout' },
  local: ERROR_REPLIES.requestTimeout,
} as const satisfies Record<CauseKind, LocalReply | undefined>

/** A request on an HTTP/2 stream. */
export class Http2Request implements ClientRequest, Flushable {
  private readonly connection: RequestConnection
  private readonly stream: Stream
  private readonly fieldsMax: number
  private inFlight: InFlight | undefined
  private ending: LocalReply | undefined
  readonly head: ReceivedHead
  readonly body: Http2RequestBody
  readonly response: Http2ResponseWriter
  /** Whether the connection has passed it on to be routed. */
  wasPassed = false
  /** Whether its stream has closed. */
  isOver = false

  constructor(connection: RequestConnection, stream: Stream, received: Received) {
    const { head, hasBody, fieldsMax } = received
    this.connection = connection
    this.stream = stream
    this.fieldsMax = fieldsMax
    this.head = readHttp2Head(head, hasBody)
    this.body = new Http2RequestBody(stream, hasBody)
    const Writer = isGrpc(head.fields) ? GrpcResponseWriter : Http2ResponseWriter
    this.response = new Writer(stream, {
      turn: connection,
      isHead: head.method === 'HEAD',
      reset: (code) => this.reset(code),
    })
    stream.attach({
      data: (bytes) => this.body.data(bytes),
      end: (trailers) => this.end(trailers),
      drain: () => this.response.drained(),
      closed: (cause) => this.closed(cause),
    })
  }

  get socket(): Socket {
    return this.connection.socket
  }

  get expectation(): Expectation {
    const expected = fieldValue(this.head.fields, 'expect')
    if (expected === undefined) return 'none'
    return expected.toLowerCase() === '100-continue' ? 'continue' : 'unknown'
  }

  begin(inFlight: InFlight): void {
    this.inFlight = inFlight
    // Its end may have been reported already.
    if (this.isOver) this.connection.later(this)
  }

  replyAndClose(reply: LocalReply): void {
    this.response.sendReply(reply)
    this.body.discard()
  }

  /** Reports the end. It waits for this call, since the exchange's own write may have caused it. */
  flushTurn(): void {
    if (this.ending !== undefined) this.inFlight?.reply(this.ending)
    const { cause } = this.stream
    this.inFlight?.clientDone(cause && passedCode(cause))
    this.response.closed()
  }

  private end(trailers: Readonly<Fields>): void {
    if (trailers.length <= 2 * this.fieldsMax) return this.body.end(trailers)
    const code = ErrorCode.cancel
    this.stream.reset(code)
    this.closed({ kind: 'head-too-large', code, detail: 'too many trailers' })
  }

  private reset(code: number): void {
    this.stream.reset(code)
    this.closed(undefined)
  }

  private closed(cause: Cause | undefined): void {
    if (this.isOver) return
    this.isOver = true
    this.body.discard()
    this.connection.ended(cause, this.wasPassed)
    if (!this.wasPassed) return
    const ending = cause && ENDINGS[cause.kind]
    if (ending !== undefined) this.ending = { ...ending, detail: cause?.detail }
    this.connection.later(this)
  }
}
