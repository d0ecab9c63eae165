import { requestHeadBytes } from '../../http/fields.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import type { AccessLog, AccessLogOptions } from '../../log/access-log.ts'
import type { Counter } from '../../metrics/counter.ts'
import { LATENCY_BUCKETS } from '../../metrics/histogram.ts'
import type { Metrics } from '../../metrics/metrics.ts'
import { type RequestCounters, RequestMetrics } from '../../metrics/request-metrics.ts'
import type { ClientProtocol } from '../../net/edge/client-request.ts'
import { ERROR_CAUSES, type ErrorCause } from '../../net/http/local-reply.ts'
import { callerName } from '../edge/edge-request.ts'
import type { BodyObserver, RequestObserver, Outcome } from '../routing/client-exchange.ts'
import { EndpointMetrics, StatusCounts, type TrafficTotals } from './endpoint-metrics.ts'

/** The bytes and the time that a request has used so far, as the access log counts them. */
export interface RequestUse {
  /** With the head. */
  readonly requestBytes: number
  readonly responseBytes: number
  readonly durationMs: number
}

/** A feature that hears of the requests and connections of the proxy port. */
export interface RequestWatcher {
  /** While it is false, nothing is called. A field and no getter: each request reads it. */
  readonly isActive: boolean
  /** A request or connection is over. */
  finished(outcome: Outcome, use: RequestUse, nowMs: number): void
  /** The client has a connection (status 101), which ends with `finished`. */
  connected?(outcome: Outcome, useSoFar: () => RequestUse): void
  /** A request begins; undefined: its bodies are of no interest. */
  bodyObserver?(request: Outcome['request']): BodyObserver | undefined
}

export interface RequestTelemetryOptions {
  readonly metrics: Metrics
  readonly accessLog: AccessLog
  /** How many endpoints have metrics of their own. */
  readonly endpointMetricsMax: number
}

/** Counts requests in the metrics, writes the access log, and tells the watchers. */
export class RequestTelemetry implements RequestObserver {
  private readonly counters: RequestCounters
  private readonly errors: ReadonlyMap<ErrorCause, Counter>
  private readonly protocols: Readonly<Record<ClientProtocol, Counter>>
  private readonly statuses = new StatusCounts()
  private readonly endpoints: EndpointMetrics
  private readonly accessLog: AccessLog
  private readonly watchers: RequestWatcher[] = []

  constructor({ metrics, accessLog, endpointMetricsMax }: RequestTelemetryOptions) {
    this.counters = new RequestMetrics(metrics, 'piko_proxy').scope()
    const errors = metrics.counterFamily(
      'piko_proxy_errors_total',
      'Requests that did not get the whole response of a service, by reason.',
      ['reason'],
    )
    // All from the start: the first error is an increase, not a new time series.
    this.errors = new Map(ERROR_CAUSES.map((cause) => [cause, errors.with(cause)]))
    const protocols = metrics.counterFamily(
      'piko_proxy_protocol_requests_total',
      'Total requests, by the protocol of the client.',
      ['proto'],
    )
    this.protocols = {
      'HTTP/1.0': protocols.with('HTTP/1.0'),
      'HTTP/1.1': protocols.with('HTTP/1.1'),
      'HTTP/2.0': protocols.with('HTTP/2.0'),
      TLS: protocols.with('TLS'),
      TCP: protocols.with('TCP'),
    }
    this.endpoints = new EndpointMetrics(metrics, endpointMetricsMax)
    this.accessLog = accessLog
  }

  watch(watcher: RequestWatcher): void {
    this.watchers.push(watcher)
  }

  /** Applies to requests that end from now on. */
  configure(accessLog: AccessLogOptions): void {
    this.accessLog.configure(accessLog)
  }

  /** The counters of all requests. */
  totals(): TrafficTotals {
    const histograms = [...this.counters.latencies()]
    const sumAt = (i: number) => histograms.reduce((sum, { counts }) => sum + (counts[i] ?? 0), 0)
    return {
      latency: Array.from({ length: LATENCY_BUCKETS.length + 1 }, (_, i) => sumAt(i)),
      errors: ERROR_CAUSES.map((cause) => this.errors.get(cause)?.value ?? 0),
      statuses: this.statuses.totals(),
    }
  }

  /** The counters of each endpoint that has metrics of its own. */
  endpointTotals(): Iterable<readonly [RouteKey, TrafficTotals]> {
    return this.endpoints.totals()
  }

  /** A request has arrived. Returns the time, for `finished`. */
  started(): number {
    this.counters.started()
    return performance.now()
  }

  connected(startedMs: number, outcome: () => Outcome): void {
    const useSoFar = (): RequestUse => useOf(outcome(), performance.now() - startedMs)
    for (const watcher of this.watchers) {
      if (watcher.isActive) watcher.connected?.(outcome(), useSoFar)
    }
  }

  /** The observer of the first watcher that has one for the request. */
  bodyObserver(request: Outcome['request']): BodyObserver | undefined {
    let observer: BodyObserver | undefined
    for (const watcher of this.watchers) {
      if (watcher.isActive) observer ??= watcher.bodyObserver?.(request)
    }
    return observer
  }

  /** The request is over. Called once for each request. */
  finished(startedMs: number, outcome: Outcome): void {
    const nowMs = performance.now()
    const durationMs = nowMs - startedMs
    const { request, routeKey, status, responseBytes, attempts, cause } = outcome
    const { method, target, host, fields } = request
    const use = useOf(outcome, durationMs)
    const { requestBytes } = use
    const { traceId } = outcome
    this.counters.finished({ method, status, durationMs, requestBytes, responseBytes, traceId })
    this.protocols[request.protocol].inc()
    const hadUpstream = attempts > 0
    this.endpoints.finished({ routeKey, status, durationMs, cause, hadUpstream }, nowMs)
    if (cause === undefined) this.statuses.add(status)
    else this.errors.get(cause)?.inc()
    for (const watcher of this.watchers) {
      if (watcher.isActive) watcher.finished(outcome, use, nowMs)
    }
    if (!this.accessLog.isEnabled(status)) return
    this.accessLog.write({
      endpointId: request.endpointId,
      tenantId: request.tenantId,
      clientAddress: outcome.clientAddress,
      caller: callerName(request),
      method,
      host,
      target,
      proto: request.protocol,
      status,
      durationMs,
      requestBytes,
      responseBytes,
      upstream: outcome.upstream,
      attempts,
      reason: outcome.reason,
      requestId: request.requestId?.id,
      isClientsId: request.requestId?.isClients,
      traceId: outcome.traceId,
      requestFields: fields,
      responseFields: outcome.responseFields,
    })
  }
}

function useOf({ request, requestBytes, responseBytes }: Outcome, durationMs: number): RequestUse {
  const { method, target, fields } = request
  // A connection that begins without a request has no target.
  const headBytes = target === '' ? 0 : requestHeadBytes(method, target, fields)
  return { requestBytes: headBytes + requestBytes, responseBytes, durationMs }
}
