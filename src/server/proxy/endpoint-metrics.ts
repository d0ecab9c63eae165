import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { Counter } from '#io/metrics/counter.ts'
import type { Family } from '#io/metrics/family.ts'
import { type Histogram, LATENCY_BUCKETS } from '#io/metrics/histogram.ts'
import type { Metrics } from '#io/metrics/metrics.ts'
import { ERROR_CAUSES, type ErrorCause } from '#io/net/http/local-reply.ts'
import type { Outcome } from './routing/client-exchange.ts'
import { displayName } from '../base/tenants/route-key.ts'
import type { ShareEndpoints } from '../ingress/access/share-endpoints.ts'
import { REQUEST_OUTCOMES, type RequestOutcome } from './request-outcome.ts'

/** The label shared by all endpoints that have no time series of their own. */
const OTHER_LABEL = 'other'

/** How often the tracked endpoints are re-ranked by request count. */
const RANKING_INTERVAL_MS = 60_000

/**
 * The maximum fraction of tracked endpoints that is replaced in one ranking. Each replacement
 * creates new time series.
 */
const REPLACED_ENDPOINTS_FRACTION_MAX = 0.1

/**
 * Limits how many untracked endpoints have their requests counted between rankings, as a multiple
 * of the number of tracked endpoints.
 */
const CANDIDATES_PER_SLOT = 10

export const STATUS_CLASSES = ['1xx', '2xx', '3xx', '4xx', '5xx'] as const

/** The attributes of a finished request that are recorded. */
export interface EndpointRequest {
  /** Undefined if the request was rejected before routing. */
  readonly routeKey: RouteKey | undefined
  readonly status: number
  readonly durationMs: number
  readonly cause: ErrorCause | undefined
  /**
   * Whether the request reached an upstream. Clients can request made-up endpoints that no upstream
   * serves.
   */
  readonly hadUpstream: boolean
  /** Whether `cause` concerns only the owner of a share. */
  readonly isShareError: boolean
}

type RequestCount = readonly [routeKey: RouteKey, requests: number]

interface MetricFamilies {
  readonly requests: Family<Counter>
  readonly errors: Family<Counter>
  readonly shareErrors: Family<Counter>
  readonly outcomes: Family<Counter>
  readonly latency: Family<Histogram>
}

/**
 * Request, error and latency metrics for the busiest endpoints. All others share the label `other`,
 * which bounds cardinality however many endpoints come and go:
 *
 *     slots       [ orders 912  users 340  a-preview 0 ]
 *     candidates  { search 77 }     once a minute: search takes the slot of a-preview
 */
export class EndpointMetrics {
  private readonly families: MetricFamilies
  private readonly slotsMax: number
  private readonly isServed: (routeKey: RouteKey) => boolean
  private readonly shares: Pick<ShareEndpoints, 'has'>
  private readonly slots = new Map<RouteKey, EndpointSeries>()
  private readonly overflowSeries: EndpointSeries
  /** Request counts since the last ranking, for endpoints that are not tracked individually. */
  private readonly candidates = new Map<RouteKey, number>()
  private lastRankedAtMs = 0

  constructor(
    metrics: Metrics,
    slotsMax: number,
    isServed: (routeKey: RouteKey) => boolean,
    shares: Pick<ShareEndpoints, 'has'>,
  ) {
    this.shares = shares
    this.isServed = isServed
    this.slotsMax = slotsMax
    this.families = {
      requests: metrics.counterFamily(
        'piko_endpoint_requests_total',
        'Requests to the busiest endpoints, by status class.',
        ['endpoint', 'status'],
      ),
      errors: metrics.counterFamily(
        'piko_endpoint_errors_total',
        'Requests that did not get a complete response from the service, by reason. Tracked ' +
          'for the busiest endpoints.',
        ['endpoint', 'reason'],
      ),
      shareErrors: metrics.counterFamily(
        'piko_endpoint_share_errors_total',
        "Requests that failed because of a share's service or machine, by reason. Tracked for " +
          'the busiest endpoints.',
        ['endpoint', 'reason'],
      ),
      outcomes: metrics.counterFamily(
        'piko_endpoint_outcomes_total',
        'Completed requests and opened connections of the busiest endpoints, by outcome.',
        ['endpoint', 'outcome'],
      ),
      latency: metrics.histogramFamily(
        'piko_endpoint_request_latency_seconds',
        'Request latency of the busiest endpoints, up to the last byte of the response.',
        { labelNames: ['endpoint'], bounds: LATENCY_BUCKETS },
      ),
    }
    this.overflowSeries = new EndpointSeries(this.families, OTHER_LABEL)
  }

  record(request: EndpointRequest, nowMs: number): void {
    if (this.slotsMax === 0) return
    this.getSeries(request, nowMs).count(request)
  }

  /**
   * An endpoint whose requests are all rejected gets a free slot if it has an agent. Outcomes do
   * not affect the ranking, so unauthenticated clients cannot evict another endpoint.
   */
  recordOutcome(result: Outcome, outcome: RequestOutcome): void {
    if (this.slotsMax === 0) return
    const routeKey = result.routeKey ?? result.request.rejectedRouteKey
    let series = this.overflowSeries
    if (routeKey !== undefined) series = this.slots.get(routeKey) ?? this.claimFreeSlot(routeKey)
    series.countOutcome(outcome)
  }

  private claimFreeSlot(routeKey: RouteKey): EndpointSeries {
    const isEligible =
      this.slots.size < this.slotsMax && routeKey !== OTHER_LABEL && this.isServed(routeKey)
    return isEligible ? this.assignSlot(routeKey) : this.overflowSeries
  }

  private getSeries({ routeKey, hadUpstream }: EndpointRequest, nowMs: number): EndpointSeries {
    if (routeKey === undefined) return this.overflowSeries
    if (nowMs - this.lastRankedAtMs >= RANKING_INTERVAL_MS) this.rankEndpoints(nowMs)
    const series = this.slots.get(routeKey)
    if (series !== undefined) return series
    if (!hadUpstream || displayName(routeKey) === OTHER_LABEL) return this.overflowSeries
    if (this.slots.size < this.slotsMax) return this.assignSlot(routeKey)
    const count = this.candidates.get(routeKey)
    if (count !== undefined || this.candidates.size < CANDIDATES_PER_SLOT * this.slotsMax) {
      this.candidates.set(routeKey, (count ?? 0) + 1)
    }
    return this.overflowSeries
  }

  private assignSlot(routeKey: RouteKey): EndpointSeries {
    const series = new EndpointSeries(this.families, displayName(routeKey))
    this.slots.set(routeKey, series)
    return series
  }

  /**
   * Re-ranks the endpoints, replacing the least busy tracked endpoints with busier untracked ones.
   */
  private rankEndpoints(nowMs: number): void {
    this.lastRankedAtMs = nowMs
    if (this.candidates.size > 0) this.replaceLeastActive()
    this.candidates.clear()
    // Halve the counts instead of resetting them, so that one quiet minute does not evict an
    // endpoint.
    for (const series of this.slots.values()) series.recentRequests /= 2
  }

  private replaceLeastActive(): void {
    const count = Math.ceil(this.slotsMax * REPLACED_ENDPOINTS_FRACTION_MAX)
    const busiestCandidates = [...this.candidates]
      .toSorted((a, b) => this.compareRanks(b, a))
      .slice(0, count)
    const leastActiveSlots = [...this.slots]
      .map(([routeKey, series]): RequestCount => [routeKey, series.recentRequests])
      .toSorted((a, b) => this.compareRanks(a, b))
    for (const [i, candidate] of busiestCandidates.entries()) {
      const evicted = leastActiveSlots[i] as RequestCount
      if (this.compareRanks(candidate, evicted) <= 0) return
      const [evictedKey] = evicted
      const [routeKey, requests] = candidate
      this.slots.get(evictedKey)?.remove()
      this.slots.delete(evictedKey)
      this.assignSlot(routeKey).recentRequests = requests
    }
  }

  /** Shares rank below all other endpoints, which need their own series to raise an alert. */
  private compareRanks([keyA, requestsA]: RequestCount, [keyB, requestsB]: RequestCount): number {
    return Number(this.shares.has(keyB)) - Number(this.shares.has(keyA)) || requestsA - requestsB
  }
}

/** The time series of one endpoint. */
class EndpointSeries {
  private readonly families: MetricFamilies
  private readonly label: string
  private readonly latency: Histogram
  /** Request counters, indexed by the first digit of the status code. */
  private readonly requests: (Counter | undefined)[] = []
  private readonly outcomes: Partial<Record<RequestOutcome, Counter>> = {}
  /** An exponentially decayed request count. */
  recentRequests = 0

  constructor(families: MetricFamilies, label: string) {
    this.families = families
    this.label = label
    this.latency = families.latency.withLabels(label)
  }

  count({ status, durationMs, cause, isShareError }: EndpointRequest): void {
    this.recentRequests += 1
    const statusClass = Math.floor(status / 100)
    const requests = (this.requests[statusClass] ??= this.families.requests.withLabels(
      this.label,
      `${statusClass}xx`,
    ))
    requests.inc()
    this.latency.observe(durationMs / 1_000)
    if (cause === undefined) return
    this.families.errors.withLabels(this.label, cause).inc()
    if (isShareError) this.families.shareErrors.withLabels(this.label, cause).inc()
  }

  countOutcome(outcome: RequestOutcome): void {
    const counter = (this.outcomes[outcome] ??= this.families.outcomes.withLabels(
      this.label,
      outcome,
    ))
    counter.inc()
  }

  remove(): void {
    const { requests, errors, shareErrors, outcomes, latency } = this.families
    latency.remove(this.label)
    for (const status of STATUS_CLASSES) requests.remove(this.label, status)
    for (const outcome of REQUEST_OUTCOMES) outcomes.remove(this.label, outcome)
    for (const cause of ERROR_CAUSES) {
      errors.remove(this.label, cause)
      shareErrors.remove(this.label, cause)
    }
  }
}
