import type { IncomingHttpHeaders } from 'node:http'
import type { Socket } from 'node:net'
import type { BodyFraming } from '../../http1/body/body-framing.ts'
import { readConnection, type Connection } from '../../http/connection.ts'
import { fieldValue } from '../../http/fields.ts'
import type { RequestHead } from '../../http1/head/head-parser.ts'
import type { LocalReply } from '../http/local-reply.ts'
import type { ClientRequest, InFlight, ReceivedHead, Expectation } from './client-request.ts'
import { Http1RequestBody } from './http1-request-body.ts'
import { Http1ResponseWriter, type WritableConnection } from './http1-response-writer.ts'

/** The connection that a request arrived on. */
interface RequestConnection extends WritableConnection {
  replyAndClose(reply: LocalReply): void
  responded(request: Http1Request): void
  detach(request: Http1Request): Buffer
  reattach(early: Buffer): void
}

/** A request on an HTTP/1.1 connection. */
export class Http1Request implements ClientRequest {
  private readonly connection: RequestConnection
  private readonly connectionField: Connection
  private inFlight: InFlight | undefined
  readonly head: ReceivedHead
  readonly expectation: Expectation
  readonly hasBody: boolean
  readonly body: Http1RequestBody
  readonly response: Http1ResponseWriter
  /** Whether the whole response was sent. */
  isResponded = false
  /** Whether the detached socket carries an ordinary response, and no other protocol. */
  isUpgradeDeclined = false

  constructor(connection: RequestConnection, head: RequestHead, framing: BodyFraming) {
    this.connection = connection
    this.connectionField = readConnection(head.fields)
    this.head = receivedHead(head)
    this.expectation = expectationOf(head)
    this.hasBody = framing.kind !== 'none'
    this.body = new Http1RequestBody(connection.socket, !this.hasBody)
    this.response = new Http1ResponseWriter(connection, this)
  }

  get socket(): Socket {
    return this.connection.socket
  }

  /** Whether the client wants to send another request after this one (RFC 9112 §9.3). */
  get keepsConnection(): boolean {
    const { close, keepAlive } = this.connectionField
    return this.head.protocol === 'HTTP/1.1' ? !close : keepAlive
  }

  get asksForUpgrade(): boolean {
    return this.connectionField.upgrade && fieldValue(this.head.fields, 'upgrade') !== undefined
  }

  begin(inFlight: InFlight): void {
    this.inFlight = inFlight
    if (this.socket.destroyed) inFlight.clientDone()
  }

  replyAndClose(reply: LocalReply): void {
    this.connection.last()
    this.connection.replyAndClose(reply)
  }

  /** Hands the connection over to another protocol. Returns the bytes after the request. */
  detach(): Buffer {
    return this.connection.detach(this)
  }

  /** The other protocol was not granted: the connection serves the next request. */
  reattach(early: Buffer): void {
    this.inFlight = undefined
    this.connection.reattach(early)
  }

  // Called by the connection and the response.

  /** The body is malformed, and no response has been sent. */
  malformed(reply: LocalReply): void {
    if (this.inFlight === undefined) this.connection.replyAndClose(reply)
    else this.inFlight.reply(reply)
  }

  responded(): void {
    this.isResponded = true
    this.inFlight?.clientDone()
    this.connection.responded(this)
  }

  clientDone(): void {
    this.inFlight?.clientDone()
  }

  /** The head as node:http has it, for requests that Piko responds to itself. */
  nodeHead() {
    const { method, fields } = this.head
    const headers = Object.create(null) as IncomingHttpHeaders
    for (let i = 0; i < fields.length; i += 2) {
      const name = (fields[i] as string).toLowerCase()
      const before = headers[name]
      const value = fields[i + 1] as string
      headers[name] = before === undefined ? value : `${before as string}, ${value}`
    }
    const httpVersion = this.head.protocol.slice('HTTP/'.length)
    return { method, httpVersion, headers, rawHeaders: [...fields], socket: this.socket }
  }
}

function expectationOf({ fields }: RequestHead): Expectation {
  const expected = fieldValue(fields, 'expect')
  if (expected === undefined) return 'none'
  return expected.toLowerCase() === '100-continue' ? 'continue' : 'unknown'
}

/** The head of an HTTP/1.1 request. */
export function receivedHead(head: RequestHead): ReceivedHead {
  const { minorVersion, method, target, fields, lines } = head
  return { protocol: minorVersion === 0 ? 'HTTP/1.0' : 'HTTP/1.1', method, target, fields, lines }
}
