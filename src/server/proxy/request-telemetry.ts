import { isAgentMemoryLow } from '#core/protocol/error-strings.ts'
import { requestHeadBytes } from '#core/http/headers.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { AccessLog, AccessLogOptions } from '#io/log/access-log.ts'
import type { Counter } from '#io/metrics/counter.ts'
import type { Metrics } from '#io/metrics/metrics.ts'
import { type RequestCounters, RequestMetrics } from '#io/metrics/request-metrics.ts'
import type { ClientProtocol } from '#io/net/edge/client-request.ts'
import { ERROR_CAUSES, type ErrorCause } from '#io/net/http/local-reply.ts'
import type { ShareEndpoints } from '../ingress/access/share-endpoints.ts'
import { callerName, methodLabel } from '../ingress/edge/edge-request.ts'
import type { BodyObserver, RequestObserver, Outcome } from './routing/client-exchange.ts'
import { EndpointMetrics } from './endpoint-metrics.ts'
import { classifyOutcome, REQUEST_OUTCOMES, type RequestOutcome } from './request-outcome.ts'
import { ShareMetrics } from './share-metrics.ts'

/** A request's byte counts and duration so far, as reported in the access log. */
export interface RequestUsage {
  /** The request size, including the request line and headers. */
  readonly requestBytes: number
  readonly responseBytes: number
  readonly durationMs: number
}

/** Lets a feature observe the proxy port's requests and connections. */
export interface RequestWatcher {
  /**
   * Whether the watcher is enabled. Its callbacks are skipped while this is false. This is a plain
   * property rather than a getter because it is read on every request.
   */
  readonly isActive: boolean
  /** Called when a request or connection has finished. */
  finished(outcome: Outcome, usage: RequestUsage, nowMs: number): void
  /** Called when a connection is established (status 101). `finished` follows when it closes. */
  connected?(outcome: Outcome, getUsage: () => RequestUsage): void
  /** Called instead of `finished` for a request that an overloaded node never started. */
  dropped?(outcome: Outcome): void
  /** Called when a request starts. Returns undefined if its bodies need not be observed. */
  bodyObserver?(request: Outcome['request']): BodyObserver | undefined
}

export interface RequestTelemetryOptions {
  readonly metrics: Metrics
  readonly accessLog: AccessLog
  /** The number of endpoints that get their own metrics. */
  readonly endpointMetricsMax: number
  /** Whether any node has an upstream for the endpoint. */
  readonly isServed: (routeKey: RouteKey) => boolean
  readonly shares: ShareEndpoints
  /** Called when an agent has refused a request or connection for lack of memory. */
  readonly onAgentMemoryLow: (outcome: Outcome) => void
}

/** Records request metrics, writes the access log, and notifies the watchers. */
export class RequestTelemetry implements RequestObserver {
  private readonly counters: RequestCounters
  private readonly errorCounters: ReadonlyMap<ErrorCause, Counter>
  private readonly outcomeCounters: ReadonlyMap<RequestOutcome, Counter>
  private readonly protocolCounters: Readonly<Record<ClientProtocol, Counter>>
  private readonly endpointMetrics: EndpointMetrics
  private readonly shares: ShareEndpoints
  private readonly shareMetrics: ShareMetrics
  private readonly accessLog: AccessLog
  private readonly onAgentMemoryLow: RequestTelemetryOptions['onAgentMemoryLow']
  private readonly watchers: RequestWatcher[] = []

  constructor(options: RequestTelemetryOptions) {
    const { metrics, accessLog, endpointMetricsMax, isServed, shares } = options
    this.counters = new RequestMetrics(metrics, 'piko_proxy').scope()
    const errors = metrics.counterFamily(
      'piko_proxy_errors_total',
      'Requests that did not get a complete response from the service, by reason.',
      ['reason'],
    )
    // Initialize every series to 0, so that the first error shows up as an increase.
    this.errorCounters = new Map(ERROR_CAUSES.map((cause) => [cause, errors.withLabels(cause)]))
    const outcomes = metrics.counterFamily(
      'piko_proxy_outcomes_total',
      'Completed requests and opened connections, by outcome.',
      ['outcome'],
    )
    this.outcomeCounters = new Map(
      REQUEST_OUTCOMES.map((name) => [name, outcomes.withLabels(name)]),
    )
    const protocolFamily = metrics.counterFamily(
      'piko_proxy_protocol_requests_total',
      'Total requests, by client protocol.',
      ['proto'],
    )
    this.protocolCounters = {
      'HTTP/1.0': protocolFamily.withLabels('HTTP/1.0'),
      'HTTP/1.1': protocolFamily.withLabels('HTTP/1.1'),
      'HTTP/2.0': protocolFamily.withLabels('HTTP/2.0'),
      TLS: protocolFamily.withLabels('TLS'),
      TCP: protocolFamily.withLabels('TCP'),
    }
    this.endpointMetrics = new EndpointMetrics(metrics, endpointMetricsMax, isServed, shares)
    this.shares = shares
    this.onAgentMemoryLow = options.onAgentMemoryLow
    this.shareMetrics = new ShareMetrics(metrics)
    this.accessLog = accessLog
  }

  watch(watcher: RequestWatcher): void {
    this.watchers.push(watcher)
  }

  /** Updates the access log settings. They apply to requests that finish from now on. */
  configure(accessLog: AccessLogOptions): void {
    this.accessLog.configure(accessLog)
  }

  /** Records the start of a request. Returns the start time to pass to `finished`. */
  started(): number {
    this.counters.recordStarted()
    return performance.now()
  }

  connected(startedMs: number, getOutcome: () => Outcome): void {
    const outcome = getOutcome()
    if (outcome.request.resume === undefined) this.countOutcome(outcome)
    const getUsage = (): RequestUsage => measureUsage(getOutcome(), performance.now() - startedMs)
    for (const watcher of this.watchers) {
      if (watcher.isActive) watcher.connected?.(outcome, getUsage)
    }
  }

  /** Returns the body observer of the first watcher that provides one. */
  bodyObserver(request: Outcome['request']): BodyObserver | undefined {
    let observer: BodyObserver | undefined
    for (const watcher of this.watchers) {
      if (watcher.isActive) observer ??= watcher.bodyObserver?.(request)
    }
    return observer
  }

  /** Records the end of a request. Called exactly once per request. */
  finished(startedMs: number, outcome: Outcome): void {
    const nowMs = performance.now()
    const usage = measureUsage(outcome, nowMs - startedMs)
    if (outcome.request.resume !== undefined) return this.finishResume(outcome, usage, nowMs)
    const { request, routeKey, status, attempts, cause } = outcome
    const { durationMs, requestBytes, responseBytes } = usage
    const method = methodLabel(request)
    const { traceId } = outcome
    this.counters.recordFinished({
      method,
      status,
      durationMs,
      requestBytes,
      responseBytes,
      traceId,
    })
    this.protocolCounters[request.protocol].inc()
    const hadUpstream = attempts > 0
    const requestedKey = routeKey ?? request.rejectedRouteKey
    const isShare = requestedKey !== undefined && this.shares.has(requestedKey)
    const isShareError = isShare && this.shareMetrics.record(outcome)
    this.endpointMetrics.record(
      { routeKey, status, durationMs, cause, hadUpstream, isShareError },
      nowMs,
    )
    // A connection was counted when it opened.
    if (status !== 101) this.countOutcome(outcome)
    if (cause !== undefined) this.errorCounters.get(cause)?.inc()
    if (!isShare && isAgentMemoryLow(outcome.reason)) this.onAgentMemoryLow(outcome)
    for (const watcher of this.watchers) {
      if (watcher.isActive) watcher.finished(outcome, usage, nowMs)
    }
    this.writeLog(outcome, usage)
  }

  /** Counts a request lost to overload. An access log line would take the time that this saves. */
  dropped(outcome: Outcome): void {
    this.countOutcome(outcome)
    for (const watcher of this.watchers) watcher.dropped?.(outcome)
  }

  private countOutcome(result: Outcome): void {
    const outcome = classifyOutcome(result)
    this.outcomeCounters.get(outcome)?.inc()
    this.endpointMetrics.recordOutcome(result, outcome)
  }

  /** A resume adds bytes and time to a connection that was already counted as a request. */
  private finishResume(outcome: Outcome, usage: RequestUsage, nowMs: number): void {
    this.counters.undoRecordStarted()
    // While the agent is away, each client polls about once a second.
    if (outcome.status < 499) this.writeLog(outcome, usage)
    if (outcome.status !== 101) return
    for (const watcher of this.watchers) {
      if (watcher.isActive && watcher.connected) watcher.finished(outcome, usage, nowMs)
    }
  }

  private writeLog(
    outcome: Outcome,
    { durationMs, requestBytes, responseBytes }: RequestUsage,
  ): void {
    const { request, status, attempts } = outcome
    if (!this.accessLog.isEnabled(status)) return
    const { target, host, headers } = request
    this.accessLog.write({
      endpointId: request.endpointId,
      tenantId: request.tenantId,
      clientAddress: outcome.clientAddress,
      caller: callerName(request),
      method: methodLabel(request),
      host,
      target,
      proto: request.protocol,
      status,
      durationMs,
      requestBytes,
      responseBytes,
      upstream: outcome.upstream,
      attempts,
      isResume: request.resume !== undefined,
      reason: outcome.reason,
      requestId: request.requestId?.id,
      isRequestIdFromClient: request.requestId?.isFromClient,
      traceId: outcome.traceId,
      requestHeaders: headers,
      responseHeaders: outcome.responseHeaders,
    })
  }
}

function measureUsage(
  { request, requestBytes, responseBytes }: Outcome,
  durationMs: number,
): RequestUsage {
  const { method, target, headers } = request
  // Raw TCP and TLS connections have an empty target and no head.
  const headBytes =
    target === '' || request.resume !== undefined ? 0 : requestHeadBytes(method, target, headers)
  return { requestBytes: headBytes + requestBytes, responseBytes, durationMs }
}
