import type { ServerHttp2Stream } from 'node:http2'
import type { Socket } from 'node:net'
import { fieldValue } from '../../../http/fields.ts'
import type { ErrorResponse } from '../../../net/http/error-response.ts'
import type { TurnFlush } from '../../../net/loop/turn-flush.ts'
import type {
  ClientRequest,
  ReceivedHead,
  Expectation,
  InFlight,
} from '../../../net/edge/client-request.ts'
import { isGrpc } from './grpc-error.ts'
import type { Http2Connection } from './http2-connection.ts'
import { Http2RequestBody } from './http2-request-body.ts'
import { Http2ResponseWriter } from './http2-response-writer.ts'
import type { ReceivedStream } from './received-stream.ts'

/** A request on an HTTP/2 stream. */
export class Http2Request implements ClientRequest {
  private readonly connection: Http2Connection
  private readonly stream: ServerHttp2Stream
  readonly head: ReceivedHead
  readonly body: Http2RequestBody
  readonly response: Http2ResponseWriter

  constructor(
    connection: Http2Connection,
    { received, head, turn }: { received: ReceivedStream; head: ReceivedHead; turn: TurnFlush },
  ) {
    const { stream } = received
    this.connection = connection
    this.stream = stream
    this.head = head
    // The bytes of another protocol are read like a body, although the request has none.
    const hasBytes = head.hasBody !== false || head.upgrade !== undefined
    this.body = new Http2RequestBody(connection, received, hasBytes)
    this.response = new Http2ResponseWriter(stream, {
      turn,
      isGrpc: isGrpc(head.fields),
      abort: () => connection.abort(stream),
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
    this.connection.begin(this.stream, inFlight)
  }

  refuse(errorResponse: ErrorResponse): void {
    this.response.sendErrorResponse(errorResponse)
    if (!this.body.isComplete) this.body.discard()
  }
}
