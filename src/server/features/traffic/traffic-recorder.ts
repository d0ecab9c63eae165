import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import { LATENCY_BUCKETS } from '#io/metrics/histogram.ts'
import { BoundedMap } from '#std/bounded-map.ts'
import { classifyOutcome, countFailures, FAILURE_OUTCOMES } from '../../proxy/request-outcome.ts'
import type { RequestUsage, RequestWatcher } from '../../proxy/request-telemetry.ts'
import { KnownEndpoints } from '../../proxy/known-endpoints.ts'
import type { Outcome } from '../../proxy/routing/client-exchange.ts'
import { tenantPrefix } from '../../base/tenants/route-key.ts'
import { FAILING_STREAK, type HealthReport, mergeHealthReports } from './health-report.ts'
import { TrafficHistory } from './traffic-history.ts'
import { type EndpointErrors, getWindow, STEP_MS, sum } from './traffic-points.ts'

export const TRACKED_ENDPOINTS_MAX = 10_000
/** Extra capacity that only an error can claim, so healthy endpoints cannot hide a failing one. */
const RESERVED_FOR_ERRORS = 2_000
const REASON_LENGTH_MAX = 512

/** One endpoint's recent requests. Times are from the monotonic clock. */
interface EndpointState {
  readonly history: TrafficHistory
  lastSuccessMs: number
  errorTimesMs: readonly number[]
  lastError: HealthReport['lastError']
}

/**
 * Counts recent requests, in total and by endpoint. All of the traffic API reads these counts.
 * Only the process that accepted a request counts it, so a relayed request counts once.
 */
export class TrafficRecorder implements RequestWatcher {
  readonly isActive = true
  readonly total = new TrafficHistory()
  private readonly knownEndpoints: KnownEndpoints
  private readonly states = new BoundedMap<RouteKey, EndpointState>(
    TRACKED_ENDPOINTS_MAX + RESERVED_FOR_ERRORS,
  )
  private step = 0
  /** When `step` ends, on the monotonic clock. Saves reading the wall clock on every request. */
  private stepEndMs = -Infinity

  constructor(table: ClusterTable) {
    this.knownEndpoints = new KnownEndpoints(table)
  }

  /** Counts a connection when it opens. Its end may be caused by the service going down. */
  connected(result: Outcome): void {
    if (result.request.resume !== undefined) return
    const nowMs = performance.now()
    if (nowMs >= this.stepEndMs) this.startStep(nowMs)
    this.countOutcome(result, this.getState(result), nowMs)
  }

  readonly dropped = (result: Outcome): void => this.connected(result)

  finished(result: Outcome, usage: RequestUsage, nowMs: number): void {
    if (result.request.resume !== undefined) return
    if (nowMs >= this.stepEndMs) this.startStep(nowMs)
    const state = this.getState(result)
    const latencyBucket = findLatencyBucket(usage)
    this.total.addCompletion(this.step, result, latencyBucket)
    state?.history.addCompletion(this.step, result, latencyBucket)
    if (result.status !== 101) this.countOutcome(result, state, nowMs)
  }

  /** Drops the counts that have left the window, and endpoints that have none left. */
  prune(): void {
    const { firstStep } = getWindow()
    // Later steps exist if the clock was set back.
    const lastStep = Math.floor(Date.now() / STEP_MS)
    this.total.retain(firstStep, lastStep)
    for (const [routeKey, { history }] of this.states) {
      history.retain(firstStep, lastStep)
      if (history.isEmpty) this.states.delete(routeKey)
    }
  }

  /** Drops the counts of a tenant's endpoints. They remain part of the total. */
  forgetTenant(tenantId: string): void {
    for (const [routeKey] of this.states)
      if (routeKey.startsWith(tenantPrefix(tenantId))) this.states.delete(routeKey)
  }

  /** Returns an endpoint's history, or the total if `routeKey` is null. */
  getHistory(routeKey: RouteKey | null): TrafficHistory | undefined {
    return routeKey === null ? this.total : this.states.get(routeKey)?.history
  }

  /** Reports one endpoint, or the least healthy ones if `onlyKey` is null. */
  reportHealth(onlyKey: RouteKey | null, firstStep: number): readonly HealthReport[] {
    const clockOffsetMs = Date.now() - performance.now()
    const reports: HealthReport[] = []
    for (const [routeKey, state] of this.states) {
      if (onlyKey !== null && routeKey !== onlyKey) continue
      const { outcomes } = state.history.getTotals(firstStep)
      if (Object.keys(outcomes).length === 0) continue
      const errors = countFailures(outcomes)
      reports.push({
        routeKey,
        outcomes,
        lastSuccessMs: Math.max(0, state.lastSuccessMs + clockOffsetMs),
        errorTimesMs: state.errorTimesMs.slice(0, errors).map((timeMs) => timeMs + clockOffsetMs),
        lastError: errors > 0 ? state.lastError : undefined,
      })
    }
    return mergeHealthReports(reports)
  }

  reportLastMinute(): EndpointErrors[] {
    const { firstStep, lastStep } = getWindow(1)
    return Array.from(this.states, ([routeKey, { history }]) => {
      const { latency, errors, statuses } = history.getTotals(firstStep, lastStep)
      return { routeKey, requests: sum(latency), errors, statuses }
    })
  }

  private startStep(nowMs: number): void {
    const unixMs = Date.now()
    this.step = Math.floor(unixMs / STEP_MS)
    this.stepEndMs = nowMs + STEP_MS - (unixMs % STEP_MS)
  }

  private countOutcome(result: Outcome, state: EndpointState | undefined, nowMs: number): void {
    const outcome = classifyOutcome(result)
    this.total.addOutcome(this.step, outcome)
    state?.history.addOutcome(this.step, outcome)
    if (outcome === 'succeeded') {
      // Piko's own redirects and pages have a reason. They do not prove that the service works.
      if (state !== undefined && result.reason === undefined) state.lastSuccessMs = nowMs
      return
    }
    const { status, cause } = result
    const reason = { outcome, status, cause, detail: result.reason?.slice(0, REASON_LENGTH_MAX) }
    this.total.addReason(this.step, reason)
    state?.history.addReason(this.step, reason)
    if (state === undefined || !FAILURE_OUTCOMES.includes(outcome)) return
    state.errorTimesMs = [nowMs, ...state.errorTimesMs].slice(0, FAILING_STREAK)
    state.lastError = reason
  }

  private getState(result: Outcome): EndpointState | undefined {
    const routeKey = result.routeKey ?? result.request.rejectedRouteKey
    if (routeKey === undefined) return undefined
    return this.states.get(routeKey) ?? this.track(routeKey, result)
  }

  private track(routeKey: RouteKey, result: Outcome): EndpointState | undefined {
    const isFull = this.states.size >= TRACKED_ENDPOINTS_MAX
    if (isFull && !FAILURE_OUTCOMES.includes(classifyOutcome(result))) return undefined
    if (!this.knownEndpoints.has(routeKey, result)) return undefined
    const history = new TrafficHistory()
    const state = { history, lastSuccessMs: -Infinity, errorTimesMs: [], lastError: undefined }
    // Copy the key, which may be a V8 sliced string that retains the whole request head.
    this.states.set(structuredClone(routeKey), state)
    return state
  }
}

function findLatencyBucket({ durationMs }: RequestUsage): number {
  const seconds = durationMs / 1_000
  let bucket = 0
  while (bucket < LATENCY_BUCKETS.length && seconds > (LATENCY_BUCKETS[bucket] as number)) bucket++
  return bucket
}
