import { fieldValue, type Fields } from '../../../http/fields.ts'
import { ErrorCode, NO_BYTES } from '../../../http2/frame/frame.ts'
import type { ResponseHead } from '../../../http2/message.ts'
import type { Stream } from '../../../http2/stream/stream.ts'
import type {
  ResponseWriter,
  ResponseWriterHandler,
  SentResponse,
} from '../../../net/edge/client-request.ts'
import { renderReply, type LocalReply } from '../../../net/http/local-reply.ts'
import type { Flushable } from '../../../net/loop/turn-flush.ts'

/**
 * A first chunk up to this size is buffered until the end of the event-loop iteration, in case its
 * frame can carry END_STREAM.
 */
const HELD_BYTES_MAX = 4_096

export interface Http2ResponseWriterOptions {
  readonly turn: { later(flushable: Flushable): void }
  /** Whether the request method is HEAD. */
  readonly isHead: boolean
  /** Resets the stream with this `ErrorCode`. */
  readonly reset: (code: number) => void
}

/**
 * Writes a response to an HTTP/2 stream. The head and a small first chunk are buffered until the
 * end of the event-loop iteration, so an empty response takes one frame and a small one takes two.
 */
export class Http2ResponseWriter implements ResponseWriter, Flushable {
  private readonly stream: Stream
  private readonly options: Http2ResponseWriterOptions
  private handler: ResponseWriterHandler | undefined
  private heldHead: ResponseHead | undefined
  private heldBytes: Uint8Array = NO_BYTES
  hasBegun = false

  constructor(stream: Stream, options: Http2ResponseWriterOptions) {
    this.stream = stream
    this.options = options
  }

  attach(handler: ResponseWriterHandler): void {
    this.handler = handler
  }

  informational(head: ResponseHead): void {
    this.stream.respond(head, false)
  }

  head({ status, fields }: ResponseHead): void {
    this.hasBegun = true
    this.heldHead = { status, fields: withDate(fields) }
    this.options.turn.later(this)
  }

  data(bytes: Uint8Array): boolean {
    const isFirst = this.heldHead !== undefined && this.heldBytes.length === 0
    if (isFirst && bytes.length <= HELD_BYTES_MAX) {
      this.heldBytes = bytes
      return true
    }
    this.flushTurn()
    return this.stream.write(bytes)
  }

  /** Ends the response, and discards any remaining request body. */
  end(trailers: Readonly<Fields>): void {
    const { stream, heldBytes } = this
    const isBare = this.heldHead !== undefined && heldBytes.length === 0 && trailers.length === 0
    this.heldBytes = NO_BYTES
    this.sendHead(isBare)
    if (!isBare) stream.end(trailers, heldBytes)
    stream.finish()
  }

  sendReply(reply: LocalReply): SentResponse {
    const { status, resetCode = ErrorCode.internal } = reply
    // INTERNAL_ERROR says no more than a 502, so send the 502, which browsers can display.
    if (resetCode !== ErrorCode.internal) return this.sendReset(status, resetCode)
    const { fields, body } = renderReply(reply)
    this.head({ status, fields })
    if (!this.options.isHead) this.data(body)
    this.end([])
    return { status, fields, byteCount: body.length }
  }

  abort(why?: LocalReply): void {
    this.flushTurn()
    this.options.reset(why?.resetCode ?? ErrorCode.internal)
  }

  /** Sends the buffered head and chunk, since the rest of the body may take minutes to arrive. */
  flushTurn(): void {
    const { heldBytes } = this
    this.heldBytes = NO_BYTES
    this.sendHead(false)
    if (heldBytes.length > 0) this.stream.write(heldBytes)
  }

  // Called by Http2Request.

  drained(): void {
    this.handler?.drained()
  }

  closed(): void {
    const { handler } = this
    this.handler = undefined
    handler?.closed()
  }

  /** Forwards the service's stream reset instead of a response. `status` is only logged. */
  protected sendReset(status: number, code: number): SentResponse {
    this.hasBegun = true
    this.options.reset(code)
    return { status, fields: [], byteCount: 0 }
  }

  private sendHead(isLast: boolean): void {
    const { heldHead } = this
    this.heldHead = undefined
    if (heldHead !== undefined) this.stream.respond(heldHead, isLast)
  }
}

/** Adds a Date header if it is missing, as required for forwarded responses (RFC 9110 §6.6.1). */
export function withDate(fields: Readonly<Fields>): Readonly<Fields> {
  if (fieldValue(fields, 'date') !== undefined) return fields
  return [...fields, 'date', new Date().toUTCString()]
}
