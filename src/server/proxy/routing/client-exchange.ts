import type { RawHeaders } from '#core/http/headers.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { ErrorCause, LocalReply } from '#io/net/http/local-reply.ts'
import type { YamuxError } from '#core/yamux/errors.ts'
import type { Stream, StreamHandler } from '#core/yamux/session.ts'
import type { EdgeRequest } from '../../ingress/edge/edge-request.ts'
import type { Upstream } from '../../base/upstreams/upstream.ts'

/**
 * Moves the data of a request, upgrade or TCP connection between the client and an upstream stream.
 * The Attempts class picks the stream, and decides when the exchange starts, is retried and ends.
 */
export interface ClientExchange extends StreamHandler {
  /**
   * Called when the tunnel becomes unresponsive. Must call `Attempts.onUnresponsive`, so that a
   * retryable request is sent to another upstream.
   */
  onUnresponsive(error: YamuxError): void
  /**
   * Called when a stream to an upstream has been opened. Writes the request head and body to it.
   */
  begin(stream: Stream, head: string, upstream: Upstream): void
  /**
   * Prepares to replay the request from its first byte at the next `begin`, after the stream was
   * lost. Returns false if the request is no longer fully buffered. If omitted, the request can
   * always be replayed.
   */
  rewind?(): boolean
  /**
   * Called when the response times out. Returns true if the client caused the timeout and the
   * exchange has handled it.
   */
  expired?(): boolean
  /** Sends a local reply to the client. No other response has started. */
  sendReply(reply: LocalReply): void
  /**
   * Aborts a response that has started, in a way that the client cannot mistake for a complete one.
   */
  abortResponse?(reason: LocalReply): void

  /** The status sent to the client, or 0 if none was sent. */
  readonly status: number
  readonly responseHeaders: Readonly<RawHeaders>
  /**
   * The size of the request body. For a TCP or upgraded connection, all bytes received from the
   * client.
   */
  readonly requestBytes: number
  readonly responseBytes: number
  /** True if the client has its response, and only a late upload keeps the request open. */
  readonly isOnlyUploading?: boolean
}

/** The result of a request, for metrics and the access log. */
export interface Outcome {
  readonly request: EdgeRequest
  /** The endpoint that the request was routed to. Undefined if it was rejected before routing. */
  readonly routeKey: RouteKey | undefined
  /** The client IP as reported by trusted proxies, for the access log. */
  readonly clientAddress: string
  /** The last upstream tried: a node id, or a tunnel's remote address. */
  readonly upstream?: string | undefined
  readonly status: number
  readonly responseHeaders: Readonly<RawHeaders>
  /** The size of the request body. */
  readonly requestBytes: number
  readonly responseBytes: number
  /** The number of upstreams that the request was sent to. */
  readonly attempts: number
  /** Why Piko sent a local reply or aborted the response. */
  readonly reason: string | undefined
  /** The local reply that ended the request. If it aborted a response, `status` differs. */
  readonly reply?: LocalReply | undefined
  /** Set if the request is traced. */
  readonly traceId?: string | undefined
  /** The error category, used as a metric label. `reason` has the details. */
  readonly cause: ErrorCause | undefined
}

/**
 * Observes the request and response bodies as they are proxied. It must copy any bytes that it
 * retains.
 */
export interface BodyObserver {
  requestData(bytes: Uint8Array): void
  responseData(bytes: Uint8Array): void
}

/** Records request telemetry. */
export interface RequestObserver {
  /** Records the start of a request. Returns the start time to pass to `finished`. */
  started(): number
  finished(startedMs: number, outcome: Outcome): void
  /**
   * Called when a long-lived connection is established. `buildOutcome` returns the connection's
   * current state.
   */
  connected(startedMs: number, buildOutcome: () => Outcome): void
  /** Returns undefined unless an operator is capturing the bodies of matching requests. */
  bodyObserver(request: EdgeRequest): BodyObserver | undefined
}
