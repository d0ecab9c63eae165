import type { Fields } from '../../http/fields.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import type { ErrorCause, LocalReply } from '../../net/http/local-reply.ts'
import type { YamuxError } from '../../yamux/errors.ts'
import type { Stream, StreamHandler } from '../../yamux/session.ts'
import type { EdgeRequest } from '../edge/edge-request.ts'
import type { Upstream } from '../upstreams/upstream.ts'

/**
 * Carries a request, upgrade or TCP connection between its client and the stream that Attempts
 * found for it. Attempts decides when it begins, is repeated and is over.
 */
export interface ClientExchange extends StreamHandler {
  /** Must reach `Attempts.silent`, or a request waits for a silent tunnel without need. */
  silent(error: YamuxError): void
  /** The upstream has taken the stream: writes the head to it and what follows the head. */
  begin(stream: Stream, head: string, upstream: Upstream): void
  /**
   * The stream is lost. Waits for the next `begin`, which starts with the first byte again; false
   * when not all of the request is kept. Without it, the request is always sent again whole.
   */
  rewind?(): boolean
  /**
   * No response began in time. True: the client is to blame, and the exchange has dealt with it.
   */
  expired?(): boolean
  /** Sends the client a response of Piko's own; no other has begun. */
  sendReply(reply: LocalReply): void
  /** Ends the response that has begun so that the client cannot take it for a whole one. */
  breakOff?(why: LocalReply): void

  /** Of the response that the client was sent; 0 without one. */
  readonly status: number
  readonly responseFields: Readonly<Fields>
  /** Bytes of the bodies, or of the connection. */
  readonly requestBytes: number
  readonly responseBytes: number
}

/** The result of a request, for the metrics and the access log. */
export interface Outcome {
  readonly request: EdgeRequest
  /** Where the request was routed to; undefined when it was refused before. */
  readonly routeKey: RouteKey | undefined
  /** For the access log: as trusted proxies in front name it. */
  readonly clientAddress: string
  /** The last upstream: the id of a node, or the address that a tunnel comes from. */
  readonly upstream?: string | undefined
  readonly status: number
  readonly responseFields: Readonly<Fields>
  /** Bytes of the bodies. */
  readonly requestBytes: number
  readonly responseBytes: number
  /** How many upstreams got the request. */
  readonly attempts: number
  /** Why the response is Piko's own, or why it broke off. */
  readonly reason: string | undefined
  /** Of a request that is recorded. */
  readonly traceId?: string | undefined
  /** The `reason` as a label of the metrics. */
  readonly cause: ErrorCause | undefined
}

/** Receives the bytes of both bodies as they pass. It must copy what it keeps. */
export interface BodyObserver {
  requestData(bytes: Uint8Array): void
  responseData(bytes: Uint8Array): void
}

/** Keeps account of requests. */
export interface RequestObserver {
  /** A request came. Returns its time, for `finished`. */
  started(): number
  finished(startedMs: number, outcome: Outcome): void
  /** The client has a connection that may last for days; `outcome` is that of now. */
  connected(startedMs: number, outcome: () => Outcome): void
  /** Undefined unless an operator captures the bodies of such requests. */
  bodyObserver(request: EdgeRequest): BodyObserver | undefined
}
