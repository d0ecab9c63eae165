import type { Socket } from 'node:net'
import type { Logger } from '#io/log/logger.ts'
import type { Counter } from '#io/metrics/counter.ts'
import type { Family } from '#io/metrics/family.ts'
import type { Metrics } from '#io/metrics/metrics.ts'
import { headerValue } from '#core/http/headers.ts'
import type { HttpViolationCode } from '#core/http1/head/violation.ts'
import type { CloseCause } from '#core/http2/close-cause.ts'
import type { ReceivedHead } from '#io/net/edge/client-request.ts'
import { toReceivedHead } from '#io/net/edge/http1-request.ts'
import { ERROR_REPLIES, type LocalReply } from '#io/net/http/local-reply.ts'
import { peerAddress } from '#io/net/socket/peer-address.ts'
import type { TrustedProxies } from '../ingress/access/client-address.ts'
import type { ExceededLimits, Limit } from '../ingress/limits/exceeded-limits.ts'
import type { PortGuard } from '../ingress/limits/port-guard.ts'
import { type EdgeRequest, toRejectedRequest } from '../ingress/edge/edge-request.ts'
import { isRequestId, type RequestIdGenerator } from '../ingress/edge/request-ids.ts'
import type { MalformedRequest } from '#io/net/edge/http1-connection.ts'
import { violationResponse } from '#io/net/edge/violation-response.ts'
import type { RequestTelemetry } from './request-telemetry.ts'
import type { Outcome } from './routing/client-exchange.ts'

/** The minimum interval between log lines for one reason. */
const LOG_INTERVAL_MS = 10_000

/** Maps HTTP parser violations to the limit they exceed. */
const LIMITS_BY_VIOLATION: Partial<Record<HttpViolationCode, Limit>> = {
  'head-too-large': 'proxy.http.max_header_bytes',
  'too-many-fields': 'proxy.http.max_headers',
  'chunk-line-too-long': 'proxy.http.max_header_bytes',
  'trailers-too-large': 'proxy.http.max_header_bytes',
}

export interface RefusedRequestsOptions {
  readonly ids: RequestIdGenerator
  readonly proxies: TrustedProxies
  readonly telemetry: RequestTelemetry
  readonly exceededLimits: ExceededLimits
  readonly guard: PortGuard
  readonly metrics: Metrics
  readonly logger: Logger
}

/**
 * Counts requests rejected before routing, by reason, and logs each reason with the client IP at a
 * limited rate. Reasons are fixed strings from this program, so cardinality stays low.
 */
export class RefusedRequests {
  private readonly options: RefusedRequestsOptions
  private readonly counters: Family<Counter>
  private readonly lastLoggedAtMs = new Map<string, number>()

  constructor(options: RefusedRequestsOptions) {
    this.options = options
    this.counters = options.metrics.counterFamily(
      'piko_proxy_refused_requests_total',
      'Requests rejected before routing, by reason.',
      ['reason'],
    )
  }

  /** Records a rejected request whose head could be parsed. Returns `reply` with the logged id. */
  recordRequest(head: ReceivedHead, socket: Socket, reply: LocalReply): LocalReply {
    const { telemetry, exceededLimits, proxies, ids } = this.options
    const { status, error } = reply
    const clientId = headerValue(head.headers, 'x-request-id') ?? ''
    const requestId = ids.getOrCreate(isRequestId(clientId) ? clientId : undefined)
    const address = proxies.resolveClient(socket, head.headers).clientIp
    if (status === 431) exceededLimits.record('proxy.http.max_headers', address)
    this.count(error, address, status !== 431)
    const request = { ...toRejectedRequest(head), requestId }
    telemetry.finished(telemetry.started(), toOutcome(request, address, reply))
    return { ...reply, requestId: requestId.id }
  }

  /**
   * Records a malformed or oversized request and returns its error reply. Returns undefined,
   * meaning no reply, if the client has sent too many malformed requests.
   */
  recordMalformed({ socket, violation, head }: MalformedRequest): LocalReply | undefined {
    const { exceededLimits, guard } = this.options
    const { code } = violation
    let reply = violationResponse(code)
    if (head !== undefined) {
      reply = this.recordRequest(toReceivedHead(head), socket, reply)
    } else {
      const limit = LIMITS_BY_VIOLATION[code]
      const address = peerAddress(socket)
      if (limit !== undefined) exceededLimits.record(limit, address)
      this.count(reply.error, address, limit === undefined)
    }
    return guard.recordMalformedHead(socket) ? undefined : reply
  }

  /** Counts a request that RequestQueue refused, or whose client gave up there. */
  recordOverload(request: EdgeRequest, address: string, isRefused: boolean): void {
    const reply = ERROR_REPLIES.overloaded
    if (isRefused) this.count(reply.error, address, false)
    this.options.exceededLimits.record('overload', address)
    this.options.telemetry.dropped(toOutcome(request, address, reply))
  }

  /** Records a timeout while reading request headers, and returns the error reply. */
  onHeadTimeout(socket: Socket): LocalReply {
    const address = peerAddress(socket)
    this.options.exceededLimits.record('proxy.http.read_header_timeout', address)
    this.count(ERROR_REPLIES.requestTimeout.error, address, false)
    return ERROR_REPLIES.requestTimeout
  }

  /**
   * Records an HTTP/2 request or connection that ServerConnection rejected. These never lead to a
   * ban.
   */
  recordHttp2(socket: Socket, { kind, detail }: Pick<CloseCause, 'kind' | 'detail'>): void {
    const address = peerAddress(socket)
    if (kind === 'head-too-large') {
      this.options.exceededLimits.record('proxy.http.max_header_bytes', address)
      this.count(violationResponse(kind).error, address, false)
    } else {
      // Use a fixed metric label for frame errors. Their details may contain numbers, which would
      // increase cardinality.
      this.count(kind === 'malformed' ? detail : 'malformed http/2 frames', address, true)
    }
  }

  /**
   * Counts a rejection and logs it at a limited rate. `shouldLog` is false for limit violations,
   * which ExceededLimits already logs.
   */
  private count(reason: string, address: string, shouldLog: boolean): void {
    const counter = this.counters.withLabels(reason)
    counter.inc()
    const nowMs = performance.now()
    if (!shouldLog || nowMs - (this.lastLoggedAtMs.get(reason) ?? -Infinity) < LOG_INTERVAL_MS)
      return
    this.lastLoggedAtMs.set(reason, nowMs)
    const { logger } = this.options
    logger.warn('request refused', { reason, 'client-ip': address, total: counter.value })
  }
}

function toOutcome(request: EdgeRequest, clientAddress: string, reply: LocalReply): Outcome {
  return {
    request,
    routeKey: undefined,
    clientAddress,
    status: reply.status,
    responseHeaders: [],
    requestBytes: 0,
    responseBytes: 0,
    attempts: 0,
    reason: reply.error,
    reply,
    cause: 'refused',
  }
}
