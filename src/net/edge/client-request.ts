import type { Socket } from 'node:net'
import type { BodyHandler } from '../../http1/body/body-decoder.ts'
import type { BodyFraming } from '../../http1/body/body-framing.ts'
import type { Fields } from '../../http/fields.ts'
import type { ResponseHead } from '../../http1/head/head-parser.ts'
import type { ReceivedLines } from '../../http1/head/field-lines.ts'
import type { LocalReply } from '../http/local-reply.ts'

/** The protocol of a request, as metrics and logs name it. */
export type ClientProtocol = 'HTTP/1.0' | 'HTTP/1.1' | 'HTTP/2.0' | 'TLS' | 'TCP'

/** A request head as it was received. */
export interface ReceivedHead {
  readonly protocol: ClientProtocol
  readonly method: string
  readonly target: string
  /** With Host, also in HTTP/2. */
  readonly fields: Readonly<Fields>
  /** HTTP/1.1 only: the text of the fields. */
  readonly lines?: ReceivedLines | undefined
  /** HTTP/2 only, where frames tell whether a body follows. */
  readonly hasBody?: boolean
  /** HTTP/2 only: the reason why the head is malformed. */
  readonly error?: string | undefined
  /** HTTP/2 only: the protocol that the stream is to carry (RFC 8441). */
  readonly upgrade?: string | undefined
}

/** The Expect field of a request (RFC 9110 §10.1.1). */
export type Expectation = 'none' | 'continue' | 'unknown'

/** A request whose response is in progress. */
export interface InFlight {
  /** The connection has closed, or the stream: `resetCode` is for the service. */
  clientDone(resetCode?: number): void
  /** The rest of the request is malformed. Sends this response unless another one has begun. */
  reply(reply: LocalReply): void
}

/** The body of a client's request. It waits until it is read. */
export interface RequestBody {
  /** Whether the last byte of the request has arrived. */
  readonly isComplete: boolean
  readonly isPaused: boolean
  /** Delivers the body from now on. */
  read(handler: BodyHandler): void
  pause(): void
  resume(): void
  /** Drops the rest: the client has its response, and nothing reads the body any more. */
  discard(): void
}

/** Handles events of the client's side. */
export interface ResponseWriterHandler {
  /** The client takes bytes again after `data` returned false. */
  drained(): void
  /** The response was sent, or the client is gone. Called once. */
  closed(): void
}

/** The response that a client was sent, for metrics and logs. */
export interface SentResponse {
  readonly status: number
  readonly fields: Fields
  readonly byteCount: number
}

/**
 * Writes the response to one request, in the protocol of the client. What is written within a turn
 * of the event loop leaves together at its end.
 */
export interface ResponseWriter {
  /** Must be called before anything else. */
  attach(handler: ResponseWriterHandler): void
  /** Whether a head was written. */
  readonly hasBegun: boolean
  /** Passes a 1xx response on, if the client's protocol has them. */
  informational(head: ResponseHead): void
  /** `head` has no hop-by-hop fields. */
  head(head: ResponseHead, framing: BodyFraming): void
  /** Writes bytes of the body. False: no more until `drained`. */
  data(bytes: Uint8Array): boolean
  end(trailers: Fields): void
  /** Sends a whole response of Piko's own. */
  sendReply(reply: LocalReply): SentResponse
  /**
   * Ends the response so that the client cannot take it for a whole one. `why` is the response
   * that it would have got before the head.
   */
  abort(why?: LocalReply): void
}

/** A request on a client's connection, the same for HTTP/1.1 and HTTP/2. */
export interface ClientRequest {
  readonly socket: Socket
  readonly head: ReceivedHead
  readonly expectation: Expectation
  readonly body: RequestBody
  readonly response: ResponseWriter
  /** `inFlight` handles the end of the connection from now on. */
  begin(inFlight: InFlight): void
  /** Sends a last response. An HTTP/1.1 connection closes, and no further request is read. */
  replyAndClose(reply: LocalReply): void
}
