import type { RouteKey } from '../../cluster/route-key.ts'
import type { Counter } from '../../metrics/counter.ts'
import type { Family } from '../../metrics/family.ts'
import { type Histogram, LATENCY_BUCKETS } from '../../metrics/histogram.ts'
import type { Metrics } from '../../metrics/metrics.ts'
import { ERROR_CAUSES, type ErrorCause } from '../../net/http/local-reply.ts'
import { shownName } from '../tenants/route-key.ts'

/** The label of all endpoints that have no series of their own. */
const OTHER = 'other'

/** How often endpoints with more requests take the place of others. */
const RANKING_MS = 60_000

/** The share of the places that may change hands in one ranking: each change adds time series. */
const REPLACED_SHARE = 0.1

/** How many endpoints without series are counted between two rankings, for each place. */
const CANDIDATES_PER_PLACE = 10

export const STATUS_CLASSES = ['1xx', '2xx', '3xx', '4xx', '5xx'] as const

/** The values of a finished request that are counted. */
export interface EndpointRequest {
  /** Undefined: the request was refused before it was routed. */
  readonly routeKey: RouteKey | undefined
  readonly status: number
  readonly durationMs: number
  readonly cause: ErrorCause | undefined
  /** Whether an upstream had the request. Clients can make up names that no upstream serves. */
  readonly hadUpstream: boolean
}

/** Counters since the start, for histories of traffic. */
export interface TrafficTotals {
  /** Requests by bucket of their latency (LATENCY_BUCKETS). */
  readonly latency: readonly number[]
  /** Errors in the order of ERROR_CAUSES. */
  readonly errors: readonly number[]
  /** The other requests, which got the whole response of a service, by STATUS_CLASSES. */
  readonly statuses: readonly number[]
}

/** Counts the whole responses of services. A status above 599 counts as 5xx (RFC 9110 §15). */
export class StatusCounts {
  private readonly counts = STATUS_CLASSES.map(() => 0)

  add(status: number): void {
    const at = Math.min(Math.max(Math.floor(status / 100), 1), STATUS_CLASSES.length) - 1
    this.counts[at] = (this.counts[at] as number) + 1
  }

  totals(): number[] {
    return [...this.counts]
  }
}

interface Families {
  readonly requests: Family<Counter>
  readonly errors: Family<Counter>
  readonly latency: Family<Histogram>
}

/**
 * Requests, errors and latency of the endpoints with the most requests. The others share the label
 * `other`, so that the number of time series is bounded however many endpoints come and go:
 *
 *     places      [ orders 912  users 340  a-preview 0 ]
 *     candidates  { search 77 }     once a minute: search takes the place of a-preview
 */
export class EndpointMetrics {
  private readonly families: Families
  private readonly placesMax: number
  private readonly places = new Map<RouteKey, EndpointSeries>()
  private readonly other: EndpointSeries
  /** Requests since the last ranking of endpoints that have no place. */
  private readonly candidates = new Map<RouteKey, number>()
  private rankedMs = 0

  constructor(metrics: Metrics, placesMax: number) {
    this.placesMax = placesMax
    this.families = {
      requests: metrics.counterFamily(
        'piko_endpoint_requests_total',
        'Requests of the endpoints with the most requests, by class of the status.',
        ['endpoint', 'status'],
      ),
      errors: metrics.counterFamily(
        'piko_endpoint_errors_total',
        'Requests of these endpoints that did not get the whole response of a service, by reason.',
        ['endpoint', 'reason'],
      ),
      latency: metrics.histogramFamily(
        'piko_endpoint_request_latency_seconds',
        'Request latency of these endpoints, up to the last byte of the response.',
        { labelNames: ['endpoint'], bounds: LATENCY_BUCKETS },
      ),
    }
    this.other = new EndpointSeries(this.families, OTHER)
  }

  finished(request: EndpointRequest, nowMs: number): void {
    if (this.placesMax === 0) return
    this.seriesOf(request, nowMs).count(request)
  }

  /** The counters of each endpoint that has metrics of its own. */
  *totals(): Generator<readonly [RouteKey, TrafficTotals]> {
    for (const [routeKey, series] of this.places) yield [routeKey, series.totals()]
  }

  private seriesOf({ routeKey, hadUpstream }: EndpointRequest, nowMs: number): EndpointSeries {
    if (routeKey === undefined) return this.other
    if (nowMs - this.rankedMs >= RANKING_MS) this.rank(nowMs)
    const series = this.places.get(routeKey)
    if (series !== undefined) return series
    if (!hadUpstream || shownName(routeKey) === OTHER) return this.other
    if (this.places.size < this.placesMax) return this.place(routeKey)
    const count = this.candidates.get(routeKey)
    if (count !== undefined || this.candidates.size < CANDIDATES_PER_PLACE * this.placesMax) {
      this.candidates.set(routeKey, (count ?? 0) + 1)
    }
    return this.other
  }

  private place(routeKey: RouteKey): EndpointSeries {
    const series = new EndpointSeries(this.families, shownName(routeKey))
    this.places.set(routeKey, series)
    return series
  }

  /** Gives the places of the least busy endpoints to busier ones. */
  private rank(nowMs: number): void {
    this.rankedMs = nowMs
    if (this.candidates.size > 0) this.replace()
    this.candidates.clear()
    // Half of the past counts on: an endpoint does not lose its place in one quiet minute.
    for (const series of this.places.values()) series.recent /= 2
  }

  private replace(): void {
    const count = Math.ceil(this.placesMax * REPLACED_SHARE)
    const busiest = [...this.candidates].toSorted(([, a], [, b]) => b - a).slice(0, count)
    const idlest = [...this.places].toSorted(([, a], [, b]) => a.recent - b.recent)
    for (const [i, [routeKey, requests]] of busiest.entries()) {
      const [replaced, series] = idlest[i] as [RouteKey, EndpointSeries]
      if (requests <= series.recent) return
      series.remove()
      this.places.delete(replaced)
      this.place(routeKey).recent = requests
    }
  }
}

/** The time series of one endpoint. */
class EndpointSeries {
  private readonly families: Families
  private readonly label: string
  private readonly latency: Histogram
  /** By the first digit of the status. */
  private readonly requests: (Counter | undefined)[] = []
  private readonly errors = new Map<ErrorCause, number>()
  private readonly statuses = new StatusCounts()
  /** Requests of late. */
  recent = 0

  constructor(families: Families, label: string) {
    this.families = families
    this.label = label
    this.latency = families.latency.with(label)
  }

  count({ status, durationMs, cause }: EndpointRequest): void {
    this.recent += 1
    const digit = Math.floor(status / 100)
    const requests = (this.requests[digit] ??= this.families.requests.with(
      this.label,
      `${digit}xx`,
    ))
    requests.inc()
    this.latency.observe(durationMs / 1_000)
    if (cause === undefined) return this.statuses.add(status)
    this.families.errors.with(this.label, cause).inc()
    this.errors.set(cause, (this.errors.get(cause) ?? 0) + 1)
  }

  totals(): TrafficTotals {
    return {
      latency: Array.from(this.latency.counts),
      errors: ERROR_CAUSES.map((cause) => this.errors.get(cause) ?? 0),
      statuses: this.statuses.totals(),
    }
  }

  remove(): void {
    const { requests, errors, latency } = this.families
    latency.remove(this.label)
    for (const status of STATUS_CLASSES) requests.remove(this.label, status)
    for (const cause of ERROR_CAUSES) errors.remove(this.label, cause)
  }
}
