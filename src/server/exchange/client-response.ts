import type { BodyFraming } from '../../http1/body/body-framing.ts'
import type { Fields } from '../../http/fields.ts'
import type { ResponseHead } from '../../http1/head/head-parser.ts'
import { withoutHopByHop } from '../../http/hop-by-hop.ts'
import type { ResponseHandler } from '../../http1/response-reader.ts'
import type { LocalReply } from '../../net/http/local-reply.ts'
import type { ResponseWriter, ResponseWriterHandler } from '../../net/edge/client-request.ts'
import type { BodyObserver } from '../routing/client-exchange.ts'
import { reportedFailure } from '../routing/failure.ts'

export interface ClientResponseHandler {
  /** The agent reports that its service gave no response. */
  failed(reply: LocalReply): void
  /** The response begins. Returns the fields that the client gets. */
  responding(head: ResponseHead): Fields
  /** The client takes bytes again. */
  drained(): void
  /** The upstream's response is complete, and all of it was written. */
  responded(): void
  /** The client has its response, or is gone. */
  clientDone(): void
}

/** Passes an upstream's response on to the client, and counts what the client was sent. */
export class ClientResponse implements ResponseHandler, ResponseWriterHandler {
  private readonly writer: ResponseWriter
  private readonly handler: ClientResponseHandler
  private readonly observer: BodyObserver | undefined
  /** Whether the client takes no more bytes now. */
  isBlocked = false
  /** The status that the client was sent; 0 before the head. */
  status = 0
  fields: Fields = []
  byteCount = 0
  /** The client gets an error response in place of the agent's. */
  private isReplaced = false

  constructor(writer: ResponseWriter, handler: ClientResponseHandler, observer?: BodyObserver) {
    this.writer = writer
    this.handler = handler
    this.observer = observer
    writer.attach(this)
  }

  /** After the head, a 1xx response has no meaning any more. */
  informational(head: ResponseHead): void {
    if (this.writer.hasBegun) return
    this.writer.informational({ ...head, fields: withoutHopByHop(head.fields) })
  }

  head(head: ResponseHead, framing: BodyFraming): void {
    const failure = reportedFailure(head)
    if (failure !== undefined) {
      this.isReplaced = true
      return this.handler.failed(failure)
    }
    this.status = head.status
    this.fields = this.handler.responding(head)
    this.writer.head({ ...head, fields: this.fields }, framing)
  }

  data(bytes: Uint8Array): void {
    if (this.isReplaced) return
    this.byteCount += bytes.length
    this.observer?.responseData(bytes)
    if (!this.writer.data(bytes)) this.isBlocked = true
  }

  end(trailers: Fields): void {
    if (this.isReplaced) return
    this.writer.end(trailers)
    this.handler.responded()
  }

  /** Sends a response of Piko's own; no other has begun. */
  sendReply(reply: LocalReply): void {
    const { status, fields, byteCount } = this.writer.sendReply(reply)
    this.status = status
    this.fields = fields
    this.byteCount = byteCount
  }

  /** Breaks off a response that will not be completed. */
  truncate(why: LocalReply): void {
    this.writer.abort(why)
  }

  // Called by the writer.

  drained(): void {
    if (!this.isBlocked) return
    this.isBlocked = false
    this.handler.drained()
  }

  closed(): void {
    this.handler.clientDone()
  }
}
