import type { RouteKey } from '../../cluster/route-key.ts'
import type { Fields } from '../../http/fields.ts'
import { withoutHopByHop } from '../../http/hop-by-hop.ts'
import { isIdempotent } from '../../http/idempotent.ts'
import type { ResponseHead } from '../../http1/head/head-parser.ts'
import { isPlainError } from '../../http2/cause.ts'
import { ErrorCode } from '../../http2/frame/frame.ts'
import { forClient } from '../../net/http/browser-page.ts'
import {
  CLIENT_CLOSED,
  ERROR_REPLIES,
  type ErrorCause,
  type LocalReply,
  type ReplyFields,
  requestError,
  UPSTREAM_BROKE_OFF,
} from '../../net/http/local-reply.ts'
import type { InFlightSet, Timed } from '../../net/loop/in-flight-set.ts'
import { assert } from '../../std/assert.ts'
import { describeError } from '../../std/errors.ts'
import type { YamuxError } from '../../yamux/errors.ts'
import type { Stream } from '../../yamux/session.ts'
import type { EdgeRequest } from '../edge/edge-request.ts'
import type { ConnectionPin } from '../upstreams/connection-pin.ts'
import { openStream } from '../upstreams/open-stream.ts'
import type { ByteRate } from '../upstreams/rate-limiter.ts'
import type { Upstream } from '../upstreams/upstream.ts'
import type { ClientExchange, RequestObserver, Outcome } from './client-exchange.ts'
import type { Hold } from './endpoint-holds.ts'
import { isUnprocessed, lateResponse, lostStream } from './failure.ts'
import type { BalancedSearch } from './listener-router.ts'
import type { RequestTrace, RequestTracer } from './request-trace.ts'

/** Where upstreams come from. */
export interface UpstreamSource {
  /** An upstream for the request, on this node or another; undefined when there is none. */
  pick(search: BalancedSearch): Upstream | undefined
  /** Whether an upstream for the request was there a moment ago, and is likely to be back soon. */
  mayAppear(search: BalancedSearch): boolean
  /** The response to a request for which there is no upstream. */
  whyNone(search: BalancedSearch): LocalReply
  /** A client connection is over that had logged in to the endpoint. */
  pinEnded(routeKey: RouteKey, pin: ConnectionPin, connectionId: string): void
  /** Whether the endpoint has upstreams, whatever they can carry. */
  isServed(routeKey: RouteKey): boolean
  /** Lets a request wait for its endpoint: see `EndpointHolds.add`. */
  hold(routeKey: RouteKey, resume: () => void, hold: Hold): number | undefined
}

/** Limits how often requests are sent again. */
export interface RetryLimit {
  /** A request came. */
  earn(routeKey: RouteKey): void
  /** Whether a request may be sent once more. */
  grant(routeKey: RouteKey): boolean
}

/** The parts that all requests of a port share. */
export interface AttemptsShared {
  readonly upstreams: UpstreamSource
  readonly retryAllowance: RetryLimit
  readonly telemetry: RequestObserver
  /** The requests that wait for the beginning of a response, and not for ever. */
  readonly waiting: InFlightSet<Attempts>
  /** Whether clients get the reason of a failure, and not its kind only. */
  readonly showsDetail?: () => boolean
  /** Undefined while tracing is off. */
  readonly tracer?: Pick<RequestTracer, 'begin'> | undefined
}

export interface AttemptsOptions {
  readonly shared: AttemptsShared
  readonly request: EdgeRequest
  /** Undefined: the request is refused before its endpoint counts it. */
  readonly routeKey: RouteKey | undefined
  /** For the access log: as trusted proxies in front name it. */
  readonly clientAddress: string
  /** Without the beginning of a response for so long: 504; 0 = never. */
  readonly timeoutMs: number
  /** Called once, when the client's side is over: gives back the request's part of a quota. */
  readonly release: (() => void) | undefined
}

/** The endpoint that a request goes to, and what its upstream gets. */
export interface Route extends BalancedSearch {
  /** The head of the request; '' for a connection. */
  readonly head: string
  /** Limits the request's bytes; undefined without a limit. */
  readonly rate: ByteRate | undefined
  /** Changes the fields of the service's response on their way to the client. */
  readonly responseHook: ((fields: Fields, status: number) => Fields) | undefined
  /** Of a request that is recorded. */
  trace?: RequestTrace
}

/** Upstreams that one request is handed to, at most. */
const ATTEMPTS_MAX = 4

/** How often a request that waits for its response is checked for bytes that still leave. */
const QUEUE_CHECK_MS = 1_000

/**
 * - searching: no upstream has the request; it may be held until one appears
 * - waiting: an upstream has it, and no byte of a response has come
 * - received: bytes have come, and none was sent to the client
 * - responding: the head of the response is on its way to the client
 * - done: the client has its response or connection, and nothing more is expected of the upstream
 * - closed: the client's side is over, and the telemetry has the outcome
 */
type State = 'searching' | 'waiting' | 'received' | 'responding' | 'done' | 'closed'

/**
 * The life of a request, upgrade or TCP connection: finds an upstream, tries another when the
 * first fails, ends what takes too long, and keeps the account. Its ClientExchange moves the bytes.
 *
 *     start ─▶ searching ─taken─▶ waiting ─bytes─▶ received ─head─▶ responding ─▶ done ─▶ closed
 *               │ ▲  ▲               │                │                 │          ▲
 *       no upstream  └─── failed, ───┘                └─────────────────┴─ failed ─┤
 *               │ │       may be sent again                                        │
 *              hold      otherwise, and from searching: error response ────────────┘
 *
 * A client that leaves closes it in any state. Once `received`, the request stays with its
 * upstream.
 */
export class Attempts implements Timed {
  private readonly exchange: ClientExchange
  private readonly options: AttemptsOptions
  private readonly startedMs: number
  private state: State = 'searching'
  private route: Route | undefined
  /** The stream of the last upstream; undefined while searching. */
  stream: Stream | undefined
  /** The upstream that got the request last. */
  private upstream: Upstream | undefined
  /** How many upstreams have got the request. */
  private count = 0
  /** Whether all upstreams that failed have certainly not processed the request. */
  private isUnprocessed = true
  /** Until when the request may wait for its endpoint; undefined before its first wait. */
  private heldUntilMs: number | undefined
  /** Set when the request has lost its access while an upstream had it. */
  private refusal: LocalReply | undefined
  private reason: string | undefined
  private cause: ErrorCause | undefined
  /** When the response is late; `dueMs` is earlier while the stream's queue has to be checked. */
  private lateMs = 0
  /** The bytes in the stream's queue at the last check. */
  private queuedBytes = 0
  slot = 0
  dueMs = Number.POSITIVE_INFINITY

  constructor(exchange: ClientExchange, options: AttemptsOptions) {
    this.exchange = exchange
    this.options = options
    this.startedMs = options.shared.telemetry.started()
  }

  /** Whether nothing more is expected of the upstream. */
  get isOver(): boolean {
    return this.state === 'done' || this.state === 'closed'
  }

  get isClosed(): boolean {
    return this.state === 'closed'
  }

  /** Whether no byte of a response has come. */
  get isUnanswered(): boolean {
    return this.state === 'searching' || this.state === 'waiting'
  }

  /** Begins the search for an upstream. */
  start(route: Route): void {
    const { retryAllowance, upstreams, tracer } = this.options.shared
    this.route = route
    const trace = tracer?.begin(this.options.request, route, this.startedMs)
    if (trace !== undefined) route.trace = trace
    retryAllowance.earn(route.routeKey)
    if (this.attempt(route)) return
    if (!upstreams.mayAppear(route) || !this.hold(route)) this.giveUp(route)
  }

  /** Bytes of a response have come. */
  received(): void {
    if (this.state === 'waiting') this.state = 'received'
  }

  /** The response goes out to the client. Returns the fields that the client gets. */
  responding(head: ResponseHead): Fields {
    this.stopDeadline()
    this.state = 'responding'
    const fields = withoutHopByHop(head.fields)
    return this.route?.responseHook?.(fields, head.status) ?? fields
  }

  /** The client has its whole response, or its connection. */
  done(): void {
    this.stopDeadline()
    this.state = 'done'
    this.trace?.responded()
    if (this.exchange.status !== 101) return
    // An upgraded connection may last for days; its handshake is what is recorded.
    this.trace?.ended(this.outcome())
    this.options.shared.telemetry.connected(this.startedMs, () => this.outcome())
  }

  /** Bytes after the response: spans of the agent, or nothing that can have a meaning. */
  receivedBehind(bytes: Uint8Array): void {
    if (this.trace?.received(bytes) !== true) this.stream?.reset()
  }

  /** The client's side is over; `resetCode` is that of an HTTP/2 client's reset. */
  close(resetCode?: number): void {
    if (this.isClosed) return
    if (!this.isOver) {
      this.reason = CLIENT_CLOSED.reason
      this.cause = 'client_closed'
      this.stream?.reset(undefined, resetCode)
    }
    this.stopDeadline()
    this.state = 'closed'
    this.options.release?.()
    this.account()
  }

  /** The stream was reset: tries another upstream if that is allowed. */
  failed(error: YamuxError): void {
    if (this.isOver) return
    if (error.code === 'forbidden') return this.reply(requestError(403, error.message))
    const isWaiting = this.state === 'waiting'
    // An agent may have sent an idempotent request on an old connection before it declined.
    const mayBeSent = error.code === 'declined' && isIdempotent(this.options.request.method)
    this.isUnprocessed &&= isWaiting && isUnprocessed(error) && !mayBeSent
    const mayRetry = isWaiting && this.maySendAgain(error)
    const isKept = mayRetry && this.exchange.rewind?.() !== false
    if (isKept) {
      this.stream = undefined
      this.state = 'searching'
      this.trace?.failed(describeError(error))
      if (this.retry(error)) return
    }
    const resetCode = this.resetCodeOf(error, isKept)
    this.reply({ ...lostStream(error, this.upstream?.nodeId), resetCode })
  }

  /**
   * The stream's session has fallen silent. A request that may be sent again does not wait for it;
   * any other stays, since the service may be acting on it.
   */
  silent(error: YamuxError): void {
    const mayRetry = this.state === 'waiting' && this.maySendAgain(error)
    if (!mayRetry || this.exchange.rewind?.() === false) return
    this.stream?.reset()
    this.failed(error)
  }

  /**
   * The request has lost its access. Returns true if an upstream has it, and may finish it. Should
   * that one fail, the client gets `refusal`, and no other upstream gets the request.
   */
  leaveToUpstream(refusal: LocalReply): boolean {
    this.refusal = refusal
    return this.stream !== undefined
  }

  /** Ends the request with a response of Piko's own, or breaks off the one that has begun. */
  reply(reply: LocalReply): void {
    if (this.isOver) return
    const hasBegun = this.state === 'responding'
    this.done()
    const { status, error, detail, cause = 'refused' } = reply
    const isBroken = hasBegun && error === ERROR_REPLIES.unreachable.error
    const text = isBroken ? UPSTREAM_BROKE_OFF : error
    // A filter's redirect or page is no error.
    this.cause = status < 400 ? undefined : cause
    this.reason = detail === undefined ? text : `${text}: ${detail}`
    this.stream?.reset(this.reason)
    if (hasBegun) return this.exchange.breakOff?.(reply)
    const { shared, request } = this.options
    const showsDetail = shared.showsDetail?.() === true
    const fields = { ...reply.fields, ...idField(request) }
    this.exchange.sendReply(forClient({ ...reply, showsDetail, fields }, request.fields))
  }

  /** The request is still coming: the time runs anew, unless a response has begun. */
  renewDeadline(): void {
    if (this.dueMs === Number.POSITIVE_INFINITY) return
    this.setDeadline()
  }

  /** The time runs anew as long as bytes of the request leave over a slow link. */
  expired(): void {
    const nowMs = performance.now()
    const queuedBytes = this.stream?.queuedBytes ?? 0
    if (queuedBytes !== this.queuedBytes) this.lateMs = nowMs + this.options.timeoutMs
    this.queuedBytes = queuedBytes
    if (nowMs < this.lateMs) {
      this.dueMs = queuedBytes === 0 ? this.lateMs : Math.min(this.lateMs, nowMs + QUEUE_CHECK_MS)
      return
    }
    this.options.shared.waiting.remove(this)
    if (this.exchange.expired?.() !== true) this.reply(lateResponse(this.options.timeoutMs))
  }

  private get trace(): RequestTrace | undefined {
    return this.route?.trace
  }

  /** The time runs from the first upstream on, however many follow. */
  private startDeadline(): void {
    const { timeoutMs, shared } = this.options
    if (timeoutMs === 0) return
    this.setDeadline()
    shared.waiting.add(this)
  }

  private setDeadline(): void {
    const nowMs = performance.now()
    this.lateMs = nowMs + this.options.timeoutMs
    this.dueMs = Math.min(this.lateMs, nowMs + QUEUE_CHECK_MS)
  }

  private stopDeadline(): void {
    if (this.dueMs === Number.POSITIVE_INFINITY) return
    this.dueMs = Number.POSITIVE_INFINITY
    this.options.shared.waiting.remove(this)
  }

  /**
   * Whether a request that failed before any byte of a response may go to another upstream: it was
   * surely not acted on, or to act on it twice does no harm. A service's reset is its response.
   * A connection that waits has sent none of its client's bytes.
   */
  private maySendAgain(error: YamuxError): boolean {
    if (isUnprocessed(error)) return true
    const { method, isTcp } = this.options.request
    return error.resetCode === undefined && (isTcp || isIdempotent(method))
  }

  /**
   * The code for an HTTP/2 client. With REFUSED_STREAM it repeats the request (RFC 9113 §8.7): one
   * that the service refused, or that a tunnel refused when only the client had all of the body.
   */
  private resetCodeOf({ code, resetCode }: YamuxError, isKept: boolean): number | undefined {
    const isRefused = resetCode === ErrorCode.refusedStream || (code === 'refused' && !isKept)
    if (isRefused && this.isUnprocessed) return ErrorCode.refusedStream
    return resetCode !== undefined && isPlainError(resetCode) ? resetCode : undefined
  }

  /**
   * Hands the request to another upstream; false when there is none. The endpoint had one just now,
   * whatever is known of it: its replacement may not be known yet, so the request may wait for it.
   * Not so if the service cannot be reached, or has refused the request.
   */
  private retry({ code, resetCode }: YamuxError): boolean {
    const { route } = this
    assert(route !== undefined, 'a stream was opened for a route')
    const { pinning, routeKey } = route
    if (this.refusal !== undefined) {
      this.reply(this.refusal)
      return true
    }
    if (this.count >= ATTEMPTS_MAX) return false
    if (code === 'declined') {
      // The service is out of reach for the one agent that the client has logged in through.
      if (pinning?.pin !== undefined) return false
      if (route.targetHeader !== undefined) return this.tryOtherReplica(route)
      route.healthyOnly = true
      return this.attempt(route)
    }
    if (resetCode !== undefined) {
      // A service that refuses one request may take the next, so its node stays a choice.
      route.triedNodes.clear()
      return this.attempt(route)
    }
    if (this.attempt(route)) return true
    const isServed = this.options.shared.upstreams.isServed(routeKey)
    if (pinning === undefined || !isServed) return this.hold(route)
    this.giveUp(route)
    return true
  }

  /** A target that is down ejects no listener: only this connection leaves it out. */
  private tryOtherReplica(route: Route): boolean {
    const { choice } = route
    // Older nodes do not tell the listeners of a network apart.
    if (choice === undefined) return false
    choice.passedOver = [...(choice.passedOver ?? []), choice.pickedId]
    return this.attempt(route)
  }

  private attempt(route: Route): boolean {
    const { upstreams, retryAllowance } = this.options.shared
    const upstream = upstreams.pick(route)
    if (upstream === undefined) return route.pinning?.abandon() === true
    if (this.count > 0 && !retryAllowance.grant(route.routeKey)) return false
    const opened = openStream(upstream, upstreams, route, this.exchange)
    if (opened === undefined) return false
    if ('forbidden' in opened) this.reply(requestError(403, opened.forbidden))
    else this.begin(route, opened.stream, opened.upstream)
    return true
  }

  private begin(route: Route, stream: Stream, upstream: Upstream): void {
    const { pinning, head } = route
    if (this.count === 0) this.startDeadline()
    this.count += 1
    this.stream = stream
    this.upstream = upstream
    this.state = 'waiting'
    const ownHead = pinning === undefined ? head : pinning.headOf(head)
    this.exchange.begin(stream, this.trace?.attempted(ownHead, upstream) ?? ownHead, upstream)
    pinning?.started()
  }

  /**
   * Waits for an endpoint that had an upstream a moment ago. One that appears may be gone at once,
   * as the last tunnels of a leaving node are: then the request waits on, as long as it may.
   */
  private hold(route: Route): boolean {
    const resume = (): void => {
      // A client that left meanwhile needs no upstream.
      if (this.isOver) return
      // A node that failed before may be back as well.
      route.triedNodes.clear()
      if (!this.attempt(route) && !this.hold(route)) this.giveUp(route)
    }
    const { shared, clientAddress } = this.options
    const hold = { clientAddress, untilMs: this.heldUntilMs }
    const untilMs = shared.upstreams.hold(route.routeKey, resume, hold)
    this.heldUntilMs ??= untilMs
    return untilMs !== undefined
  }

  private giveUp(route: Route): void {
    this.reply(this.options.shared.upstreams.whyNone(route))
  }

  private account(): void {
    const outcome = this.outcome()
    this.options.shared.telemetry.finished(this.startedMs, outcome)
    this.trace?.ended(outcome)
  }

  private outcome(): Outcome {
    const { exchange } = this
    return {
      request: this.options.request,
      routeKey: this.options.routeKey,
      clientAddress: this.options.clientAddress,
      upstream: this.upstream?.nodeId ?? this.upstream?.remoteAddress,
      status: exchange.status === 0 ? CLIENT_CLOSED.status : exchange.status,
      responseFields: exchange.responseFields,
      requestBytes: exchange.requestBytes,
      responseBytes: exchange.responseBytes,
      attempts: this.count,
      reason: this.reason,
      cause: this.cause,
      traceId: this.trace?.traceId,
    }
  }
}

/** Clients can name a failed request by its id. */
function idField({ requestId }: EdgeRequest): ReplyFields {
  return requestId === undefined ? {} : { 'X-Request-Id': requestId.id }
}
