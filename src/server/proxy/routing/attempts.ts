import type { RouteKey } from '#core/routing-table/route-key.ts'
import { headerValue, type RawHeaders } from '#core/http/headers.ts'
import { withoutHopByHop } from '#core/http/hop-by-hop.ts'
import { isIdempotent } from '#core/http/idempotent.ts'
import type { ResponseHead } from '#core/http1/head/head-parser.ts'
import { isForwardableErrorCode } from '#core/http2/close-cause.ts'
import { ErrorCode } from '#core/http2/frame/frame.ts'
import {
  CLIENT_CLOSED,
  ERROR_REPLIES,
  type ErrorCause,
  type LocalReply,
  requestError,
  UPSTREAM_TRUNCATED,
} from '#io/net/http/local-reply.ts'
import type { InFlightSet, WithDeadline } from '#io/net/loop/in-flight-set.ts'
import type { WorkProgress } from '#io/net/loop/serving-drain.ts'
import { ABORT_REASONS } from '#core/resume/abort-reason.ts'
import { ResumableStream } from '#core/resume/resumable-stream.ts'
import { assert } from '#std/assert.ts'
import { describeError } from '#std/errors.ts'
import type { YamuxError } from '#core/yamux/errors.ts'
import type { Stream, StreamHandler } from '#core/yamux/session.ts'
import type { EdgeRequest } from '../../ingress/edge/edge-request.ts'
import type { ConnectionPin } from '../../base/upstreams/connection-pin.ts'
import { openStream } from '../../base/upstreams/open-stream.ts'
import type { BandwidthLimiter } from '../../base/upstreams/bandwidth-limiter.ts'
import type { Upstream, ForwardedPolicy } from '../../base/upstreams/upstream.ts'
import type { ClientExchange, RequestObserver, Outcome } from './client-exchange.ts'
import type { HoldOptions } from './endpoint-holds.ts'
import { isUnprocessed, timeoutReply, lostStreamReply } from './failure.ts'
import type { BalancedSearch } from './listener-router.ts'
import type { RequestTrace, RequestTracer } from './request-trace.ts'
import type { PathMapper } from '#io/net/http/multi-status.ts'
import type { FoundPath } from '../../base/upstreams/race-paths.ts'
import { type Resumption, toAbortReason } from './resumption.ts'

/** Selects upstreams for requests. */
export interface UpstreamSource {
  /** Picks a local or remote upstream for the request. Returns undefined if there is none. */
  pick(search: BalancedSearch): Upstream | undefined
  /**
   * Whether an upstream is likely to become available soon, because the endpoint had one very
   * recently.
   */
  mayReconnectSoon(search: BalancedSearch): boolean
  /** Returns the error reply for a request that has no upstream. */
  noUpstreamReply(search: BalancedSearch): LocalReply
  /** Called when a client connection that was pinned to the endpoint has closed. */
  onPinEnded(routeKey: RouteKey, pin: ConnectionPin, connectionId: string): void
  /** Whether the endpoint has any upstreams, regardless of their capabilities. */
  isServed(routeKey: RouteKey): boolean
  /** Holds a request until its endpoint has an upstream. See `EndpointHolds.add`. */
  hold(routeKey: RouteKey, resume: () => void, holdOptions: HoldOptions): number | undefined
}

/** Limits retries to a fraction of each endpoint's requests. Implemented by RetryBudget. */
export interface RetryLimit {
  /** Adds credit to the endpoint's retry budget. Called for each new request. */
  deposit(routeKey: RouteKey): void
  /**
   * Withdraws one retry from the endpoint's retry budget. Returns false if the budget is exhausted.
   */
  tryWithdraw(routeKey: RouteKey): boolean
}

/** The dependencies that all of a port's requests share. */
export interface AttemptsDeps {
  readonly upstreams: UpstreamSource
  readonly resumption: Resumption
  readonly retryBudget: RetryLimit
  readonly telemetry: RequestObserver
  /** The requests that are waiting for a response and have a timeout. */
  readonly waitingRequests: InFlightSet<Attempts>
  /** Whether error replies include the detailed reason (`proxy.error_detail`). */
  readonly showsDetail?: () => boolean
  /** Undefined if tracing is disabled. */
  readonly tracer?: Pick<RequestTracer, 'begin'> | undefined
}

export interface AttemptsOptions {
  readonly sharedState: AttemptsDeps
  readonly request: EdgeRequest
  /** Undefined if the request was rejected before it could be attributed to an endpoint. */
  readonly routeKey: RouteKey | undefined
  /** The client IP as reported by trusted proxies, for the access log. */
  readonly clientAddress: string
  /** How long to wait for the response to start before returning a 504. 0 disables the timeout. */
  readonly timeoutMs: number
  /** Releases the request's quota slot. Called once, when the client is done. */
  readonly release: (() => void) | undefined
}

/** A request's destination endpoint, and what to send to its upstream. */
export interface Route extends BalancedSearch {
  /** The serialized request head. Empty for TCP and TLS connections. */
  readonly head: string
  readonly forwardedPolicy: ForwardedPolicy
  /** The bandwidth limit, if any. */
  readonly rate: BandwidthLimiter | undefined
  /** Rewrites the service's response headers before they are sent to the client. */
  readonly responseHook: ((headers: RawHeaders, status: number) => RawHeaders) | undefined
  /** Rewrites the paths in a WebDAV listing. */
  readonly listingMapper?: PathMapper | undefined
  /**
   * Called before each attempt. Returns a reply if the client may not reach the endpoint's current
   * listeners. `unknown` means that the routing table lists none, and counts as having no upstream.
   */
  readonly checkListeners?: () => LocalReply | 'unknown' | undefined
  /** Set if the request is traced. */
  trace?: RequestTrace
}

/** The maximum number of upstreams to try for one request. */
const ATTEMPTS_MAX = 4

/** How often to check whether a waiting request's send queue is still making progress. */
const SEND_QUEUE_CHECK_INTERVAL_MS = 1_000

/**
 * The states of a request:
 *
 * - searching: no upstream has the request; it may be held until one appears
 * - waiting: an upstream has the request, and no response bytes have arrived
 * - received: response bytes have arrived, but none have been sent to the client
 * - responding: the response head is being sent to the client
 * - done: the client has its response or connection, and nothing more is expected from the upstream
 * - closed: the client is done, and the outcome has been reported to telemetry
 */
type AttemptState = 'searching' | 'waiting' | 'received' | 'responding' | 'done' | 'closed'

/**
 * The state machine of a request, upgrade or TCP connection. It picks an upstream, retries on
 * failure, enforces the timeout and reports the outcome. Its ClientExchange moves the data.
 *
 *     start ─▶ searching ─taken─▶ waiting ─bytes─▶ received ─head─▶ responding ─▶ done ─▶ closed
 *               │ ▲  ▲               │                │                 │          ▲
 *       no upstream  └─── failed, ───┘                └─────────────────┴─ failed ─┤
 *               │ │       retryable                                                │
 *              hold      otherwise, and from searching: error response ────────────┘
 *
 * A client disconnect moves any state to `closed`. From `received` on, the request is never
 * retried.
 */
export class Attempts implements WithDeadline, WorkProgress {
  private readonly exchange: ClientExchange
  private readonly options: AttemptsOptions
  private readonly startedMs: number
  private state: AttemptState = 'searching'
  private route: Route | undefined
  /** The current attempt's stream. Undefined while searching. */
  stream: Stream | undefined
  /** The upstream of the latest attempt. */
  private upstream: Upstream | undefined
  private attemptCount = 0
  /** True while every failed attempt is known to have failed before a service processed it. */
  private isUnprocessed = true
  /**
   * When to stop waiting for the endpoint to reconnect. Undefined until the request first has to
   * wait.
   */
  private holdDeadlineMs: number | undefined
  /**
   * The rejection to send instead of retrying. Set if access was revoked while the request was in
   * flight.
   */
  private rejection: LocalReply | undefined
  private reason: string | undefined
  private localReply: LocalReply | undefined
  private cause: ErrorCause | undefined
  /**
   * When the response timeout expires. The timer (`deadlineMs`) may fire earlier, to check whether
   * the request is still being sent.
   */
  private responseDeadlineMs = 0
  /** The size of the stream's send queue at the last check. */
  private queuedBytes = 0
  slot = 0
  deadlineMs = Number.POSITIVE_INFINITY

  constructor(exchange: ClientExchange, options: AttemptsOptions) {
    this.exchange = exchange
    this.options = options
    this.startedMs = options.sharedState.telemetry.started()
  }

  /** Whether nothing more is expected from the upstream. */
  get isDone(): boolean {
    return this.state === 'done' || this.state === 'closed'
  }

  get isClosed(): boolean {
    return this.state === 'closed'
  }

  /** Whether a shutdown need not wait for this request. */
  get isComplete(): boolean {
    return this.isClosed || this.exchange.isOnlyUploading === true
  }

  get isOpenEnded(): boolean {
    const { status, responseHeaders } = this.exchange
    return (
      status === 101 ||
      (this.state === 'responding' && headerValue(responseHeaders, 'content-length') === undefined)
    )
  }

  get transferredBytes(): number {
    return this.exchange.requestBytes + this.exchange.responseBytes
  }

  get hasBackpressure(): boolean {
    return this.stream?.hasBackpressure === true
  }

  /** True until the first response byte arrives. */
  get isUnanswered(): boolean {
    return this.state === 'searching' || this.state === 'waiting'
  }

  /** Starts looking for an upstream, unless the client has already disconnected. */
  start(route: Route): void {
    if (this.isClosed) return
    const { retryBudget, upstreams, tracer } = this.options.sharedState
    this.route = route
    const trace = tracer?.begin(this.options.request, route, this.startedMs)
    if (trace !== undefined) route.trace = trace
    retryBudget.deposit(route.routeKey)
    if (this.attempt(route)) return
    if (!upstreams.mayReconnectSoon(route) || !this.holdRequest(route)) this.giveUp(route)
  }

  /** Instead of `start`: continues a resumed connection on this path. */
  adoptPath({ stream, upstream }: FoundPath): void {
    this.stream = stream
    this.upstream = upstream
    this.attemptCount = 1
  }

  /**
   * Makes this node the client end of a resumable connection, once the stream has turned out to be
   * a path. `stream` becomes the connection. Returns the handler for the path's bytes.
   */
  terminatePath(): StreamHandler {
    const { route, stream: path } = this
    assert(route !== undefined && path !== undefined, 'the path must already be open')
    const stream = this.options.sharedState.resumption.createClientEnd(route)
    this.stream = stream
    this.received()
    stream.attach(this.exchange)
    stream.onClosed = (error) => (this.reason ??= error && describeError(error))
    return stream.attachPath(path)
  }

  /** Aborts an established connection that is resumable, and tells the agent why. */
  abortResumable(reply: LocalReply): void {
    if (this.stream instanceof ResumableStream) this.stream.abort(toAbortReason(reply))
  }

  /** Call when response bytes arrive. */
  received(): void {
    if (this.state === 'waiting') this.setState('received')
  }

  /** Call when the response head is about to be sent. Returns the headers for the client. */
  onResponseHead(head: ResponseHead): RawHeaders {
    this.stopDeadline()
    this.setState('responding')
    const headers = withoutHopByHop(head.headers)
    return this.route?.responseHook?.(headers, head.status) ?? headers
  }

  /** Call when the client has its complete response, or its connection is established. */
  onDone(): void {
    if (this.isClosed) return
    this.stopDeadline()
    this.setState('done')
    this.trace?.onResponse()
    if (this.exchange.status !== 101) return
    // An upgraded connection may last for days, so only its handshake is traced.
    this.trace?.ended(this.buildOutcome())
    this.options.sharedState.telemetry.connected(this.startedMs, () => this.buildOutcome())
  }

  /**
   * Handles bytes after the end of the response. Anything other than the agent's trace spans resets
   * the stream.
   */
  onDataAfterResponse(bytes: Uint8Array): void {
    if (this.trace?.received(bytes) !== true) this.stream?.reset()
  }

  /**
   * Call when the client is done. `resetCode` is the error code if an HTTP/2 client reset its
   * stream. With `deliversRequest`, the upstream still gets the bytes that were written.
   */
  close(resetCode?: number, deliversRequest = false): void {
    if (this.isClosed) return
    if (!this.isDone) {
      this.localReply = this.overloadReply
      this.reason = this.localReply?.error ?? CLIENT_CLOSED.reason
      this.cause = 'client_closed'
      if (deliversRequest) this.stream?.resetAfterData()
      else this.stream?.reset(undefined, resetCode)
    } else if (this.stream instanceof ResumableStream && this.stream.isResetting) {
      this.reason ??= ABORT_REASONS['client-reset'].text
    }
    this.stopDeadline()
    this.setState('closed')
    this.options.release?.()
    this.reportOutcome()
  }

  /** Handles a stream reset, retrying on another upstream if that is allowed. */
  failed(error: YamuxError): void {
    if (this.isDone) return
    if (error.code === 'forbidden') return this.reply(requestError(403, error.message))
    const isWaiting = this.state === 'waiting'
    // An agent that reports its service as unreachable may already have sent an idempotent request
    // on a stale pooled connection, so the service may have processed the request.
    const mayHaveBeenSent = error.code === 'declined' && isIdempotent(this.options.request.method)
    this.isUnprocessed &&= isWaiting && isUnprocessed(error) && !mayHaveBeenSent
    const mayRetry = isWaiting && this.isRetryable(error)
    const canReplay = mayRetry && this.exchange.rewind?.() !== false
    if (canReplay) {
      this.stream = undefined
      this.setState('searching')
      this.trace?.failed(describeError(error))
      if (this.retry(error)) return
    }
    const resetCode = this.getResetCode(error, canReplay)
    this.reply({ ...lostStreamReply(error, this.upstream?.nodeId), resetCode })
  }

  /**
   * Called when the stream's session stops responding. A retryable request moves to another
   * upstream. Any other request keeps waiting, since the service may be processing it.
   */
  onUnresponsive(error: YamuxError): void {
    const mayRetry = this.state === 'waiting' && this.isRetryable(error)
    if (!mayRetry || this.exchange.rewind?.() === false) return
    this.stream?.reset()
    this.failed(error)
  }

  /**
   * Call when the request's access is revoked. Returns true if an upstream already has the request
   * and may finish it. If that upstream fails, the client gets `rejection` instead of a retry.
   */
  letUpstreamFinish(rejection: LocalReply): boolean {
    this.rejection = rejection
    return this.stream !== undefined
  }

  /** Ends the request with a local reply, or aborts the response if it has already started. */
  reply(reply: LocalReply): void {
    if (this.isDone) return
    const hasResponseStarted = this.state === 'responding'
    this.onDone()
    const { status, error, detail, cause = 'refused' } = reply
    const isTruncated = hasResponseStarted && error === ERROR_REPLIES.unreachable.error
    const text = isTruncated ? UPSTREAM_TRUNCATED : error
    // A redirect or page from a filter does not count as an error.
    this.cause = status < 400 ? undefined : cause
    this.localReply = reply
    this.reason = detail === undefined ? text : `${text}: ${detail}`
    this.stream?.reset(this.reason)
    if (hasResponseStarted) return this.exchange.abortResponse?.(reply)
    const { sharedState, request } = this.options
    const showsDetail = sharedState.showsDetail?.() === true
    this.exchange.sendReply({ ...reply, showsDetail, requestId: request.requestId?.id })
  }

  /**
   * Restarts the timeout because the client is still sending the request, or the upstream is still
   * reading it. Does nothing once the response has started.
   */
  renewDeadline(): void {
    if (this.deadlineMs === Number.POSITIVE_INFINITY) return
    this.setDeadline()
  }

  /**
   * Called at `deadlineMs`. The timeout restarts as long as request data is still draining over a
   * slow link.
   */
  expired(): void {
    const nowMs = performance.now()
    const queuedBytes = this.stream?.queuedBytes ?? 0
    if (queuedBytes !== this.queuedBytes) this.responseDeadlineMs = nowMs + this.options.timeoutMs
    this.queuedBytes = queuedBytes
    if (nowMs < this.responseDeadlineMs) {
      this.deadlineMs =
        queuedBytes === 0
          ? this.responseDeadlineMs
          : Math.min(this.responseDeadlineMs, nowMs + SEND_QUEUE_CHECK_INTERVAL_MS)
      return
    }
    this.options.sharedState.waitingRequests.remove(this)
    const { overloadReply } = this
    if (overloadReply && this.stream?.overdue === 'unsent' && this.isUnprocessed)
      return this.reply(overloadReply)
    if (this.exchange.expired?.() !== true)
      this.reply({ ...timeoutReply(this.options.timeoutMs), outcome: overloadReply?.outcome })
  }

  /** Defined while the request is waiting for an overloaded agent, or the node that relays it. */
  private get overloadReply(): LocalReply | undefined {
    if (this.stream?.overdue === undefined) return undefined
    const isAgent = this.upstream?.nodeId === undefined || this.stream.overdue === 'relayed'
    return ERROR_REPLIES[isAgent ? 'agentOverloaded' : 'overloaded']
  }

  /** `closed` is final, so that a request is released and reported only once. */
  private setState(state: AttemptState): void {
    if (!this.isClosed) this.state = state
  }

  private get trace(): RequestTrace | undefined {
    return this.route?.trace
  }

  /** Starts the response timeout. It begins with the first attempt and covers all retries. */
  private startDeadline(): void {
    const { timeoutMs, sharedState } = this.options
    if (timeoutMs === 0) return
    this.setDeadline()
    sharedState.waitingRequests.add(this)
  }

  private setDeadline(): void {
    const nowMs = performance.now()
    this.responseDeadlineMs = nowMs + this.options.timeoutMs
    this.deadlineMs = Math.min(this.responseDeadlineMs, nowMs + SEND_QUEUE_CHECK_INTERVAL_MS)
  }

  private stopDeadline(): void {
    if (this.deadlineMs === Number.POSITIVE_INFINITY) return
    this.deadlineMs = Number.POSITIVE_INFINITY
    this.options.sharedState.waitingRequests.remove(this)
  }

  /**
   * Whether a request that failed before any response byte may be retried. A request that no
   * service processed is always retryable. An idempotent request is retryable unless the service
   * reset the stream. A pending TCP connection may also be retried, because none of the client's
   * data has been sent yet.
   */
  private isRetryable(error: YamuxError): boolean {
    if (isUnprocessed(error)) return true
    const { method, kind } = this.options.request
    return error.resetCode === undefined && (kind !== 'http' || isIdempotent(method))
  }

  /**
   * Returns the reset code for an HTTP/2 client. REFUSED_STREAM makes the client retry (RFC 9113
   * §8.7). That code is used if the service refused the request. It is also used if a tunnel
   * refused a request whose body the node cannot replay.
   */
  private getResetCode({ code, resetCode }: YamuxError, canReplay: boolean): number | undefined {
    const isRefused = resetCode === ErrorCode.refusedStream || (code === 'refused' && !canReplay)
    if (isRefused && this.isUnprocessed) return ErrorCode.refusedStream
    return resetCode !== undefined && isForwardableErrorCode(resetCode) ? resetCode : undefined
  }

  /**
   * Retries the request on another upstream. Returns false if there is none.
   *
   * If the upstream was lost, the request may be held until a replacement connects. It is not held
   * if the service was unreachable or refused the request.
   */
  private retry({ code, resetCode }: YamuxError): boolean {
    const { route } = this
    assert(route !== undefined, 'cannot retry a request that has no route')
    const { pinning, routeKey } = route
    if (this.rejection !== undefined) {
      this.reply(this.rejection)
      return true
    }
    if (this.attemptCount >= ATTEMPTS_MAX) return false
    if (code === 'declined') {
      // Do not retry: the client connection is pinned to the agent that cannot reach the service.
      if (pinning?.pin !== undefined) return false
      if (route.targetHeader !== undefined) return this.tryOtherReplica(route)
      route.healthyOnly = true
      return this.attempt(route)
    }
    if (resetCode !== undefined) {
      // A service that refuses one request may accept the next, so its node stays eligible.
      route.triedNodes.clear()
      return this.attempt(route)
    }
    // A tunnel that is replaced refuses its whole queue. Those retries add no load, and are free.
    if (this.attempt(route, code === 'refused')) return true
    const isServed = this.options.sharedState.upstreams.isServed(routeKey)
    if (pinning === undefined || !isServed) return this.holdRequest(route)
    this.giveUp(route)
    return true
  }

  /**
   * Retries a connection to a network endpoint on another listener. The failed listener is skipped
   * for this connection only. It is not ejected, because only the target was unreachable.
   */
  private tryOtherReplica(route: Route): boolean {
    const { selector } = route
    // There is no selector until gossip has delivered the endpoint's listeners.
    if (selector === undefined) return false
    selector.excludedListenerIds = [
      ...(selector.excludedListenerIds ?? []),
      selector.selectedListenerId,
    ]
    return this.attempt(route)
  }

  private attempt(route: Route, isFree = this.attemptCount === 0): boolean {
    const { upstreams, retryBudget } = this.options.sharedState
    const rejection = route.checkListeners?.()
    if (rejection === 'unknown') return false
    if (rejection !== undefined) {
      this.reply(rejection)
      return true
    }
    const upstream = upstreams.pick(route)
    if (upstream === undefined) return route.pinning?.abandon() === true
    if (!isFree && !retryBudget.tryWithdraw(route.routeKey)) return false
    const result = openStream(upstream, upstreams, route, this.exchange)
    if (result === undefined) return false
    if ('forbidden' in result) this.reply(requestError(403, result.forbidden))
    else this.begin(route, result.stream, result.upstream)
    return true
  }

  private begin(route: Route, stream: Stream, upstream: Upstream): void {
    const { pinning, head } = route
    if (this.attemptCount === 0) this.startDeadline()
    this.attemptCount += 1
    this.stream = stream
    this.upstream = upstream
    this.setState('waiting')
    const pinnedHead = pinning === undefined ? head : pinning.prepareHead(head)
    this.exchange.begin(
      stream,
      this.trace?.startAttempt(pinnedHead, upstream) ?? pinnedHead,
      upstream,
    )
    pinning?.onStarted()
  }

  /**
   * Holds the request for an endpoint that recently had an upstream. A new upstream may disappear
   * again immediately, as the last tunnels of a draining node do. The request is then held again,
   * until its deadline.
   */
  private holdRequest(route: Route): boolean {
    const resume = (): void => {
      // The client disconnected while the request was held.
      if (this.isDone) return
      // A node that failed earlier may have recovered too.
      route.triedNodes.clear()
      if (!this.attempt(route) && !this.holdRequest(route)) this.giveUp(route)
    }
    const { sharedState, clientAddress } = this.options
    const holdOptions = { clientAddress, deadlineMs: this.holdDeadlineMs }
    const holdUntilMs = sharedState.upstreams.hold(route.routeKey, resume, holdOptions)
    this.holdDeadlineMs ??= holdUntilMs
    return holdUntilMs !== undefined
  }

  private giveUp(route: Route): void {
    this.reply(this.options.sharedState.upstreams.noUpstreamReply(route))
  }

  private reportOutcome(): void {
    const outcome = this.buildOutcome()
    this.options.sharedState.telemetry.finished(this.startedMs, outcome)
    this.trace?.ended(outcome)
  }

  private buildOutcome(): Outcome {
    const { exchange } = this
    return {
      request: this.options.request,
      routeKey: this.options.routeKey,
      clientAddress: this.options.clientAddress,
      upstream: this.upstream?.nodeId ?? this.upstream?.remoteAddress,
      status: exchange.status === 0 ? CLIENT_CLOSED.status : exchange.status,
      responseHeaders: exchange.responseHeaders,
      requestBytes: exchange.requestBytes,
      responseBytes: exchange.responseBytes,
      attempts: this.attemptCount,
      reason: this.reason,
      cause: this.cause,
      reply: this.localReply,
      traceId: this.trace?.traceId,
    }
  }
}
