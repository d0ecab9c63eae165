import type { RouteKey } from '#core/routing-table/route-key.ts'
import { formatTimestamp } from '../../admin/api/schema.ts'
import { countFailures, type OutcomeCounts } from '../../proxy/request-outcome.ts'
import { splitRouteKey } from '../../base/tenants/route-key.ts'
import { describeReason, type OutcomeReason } from './outcome-reasons.ts'
import type { EndpointHealthDocument } from './traffic-operations.ts'
import { sum, sumByName } from './traffic-points.ts'

/** This many consecutive errors mark an endpoint as failing, whatever its error rate. */
export const FAILING_STREAK = 3

const REPORTS_MAX = 1_000

/** An endpoint's recent requests, as sent between processes and nodes. Times are Unix times. */
export interface HealthReport {
  readonly routeKey: RouteKey
  readonly outcomes: OutcomeCounts
  /** 0 if no request has succeeded. */
  readonly lastSuccessMs: number
  /** The times of the last FAILING_STREAK errors, newest first. A streak may span processes. */
  readonly errorTimesMs: readonly number[]
  readonly lastError: OutcomeReason | undefined
}

/** Merges reports by endpoint, sorts the least healthy first, and truncates the list. */
export function mergeHealthReports(reports: readonly HealthReport[]): HealthReport[] {
  const merged = new Map<RouteKey, HealthReport>()
  for (const report of reports) {
    const other = merged.get(report.routeKey)
    merged.set(report.routeKey, other === undefined ? report : mergePair(other, report))
  }
  return [...merged.values()].toSorted(compareBySeverity).slice(0, REPORTS_MAX)
}

export function toHealthDocument(
  report: HealthReport,
  canReadPrivate: boolean,
): EndpointHealthDocument {
  const { tenantId, endpointId } = splitRouteKey(report.routeKey)
  const { outcomes, lastError } = report
  return {
    endpoint_id: endpointId,
    tenant_id: tenantId,
    requests: countRequests(report),
    errors: countFailures(outcomes),
    outcomes,
    failing: isFailing(report),
    last_error: lastError && {
      time: formatTimestamp(getLastErrorMs(report)),
      status: lastError.status,
      outcome: lastError.outcome,
      reason: describeReason(lastError, canReadPrivate),
    },
  }
}

function mergePair(a: HealthReport, b: HealthReport): HealthReport {
  const errorTimesMs = [...a.errorTimesMs, ...b.errorTimesMs].toSorted((x, y) => y - x)
  return {
    routeKey: a.routeKey,
    outcomes: sumByName([a.outcomes, b.outcomes]),
    lastSuccessMs: Math.max(a.lastSuccessMs, b.lastSuccessMs),
    errorTimesMs: errorTimesMs.slice(0, FAILING_STREAK),
    lastError: (getLastErrorMs(a) > getLastErrorMs(b) ? a : b).lastError,
  }
}

function compareBySeverity(a: HealthReport, b: HealthReport): number {
  const byFailing = Number(isFailing(b)) - Number(isFailing(a))
  return (
    byFailing ||
    countFailures(b.outcomes) - countFailures(a.outcomes) ||
    countRequests(b) - countRequests(a)
  )
}

function countRequests({ outcomes }: HealthReport): number {
  return sum(Object.values(outcomes))
}

function isFailing({ errorTimesMs, lastSuccessMs, outcomes }: HealthReport): boolean {
  const requiredStreak = countFailures(outcomes) >= (outcomes.succeeded ?? 0) ? 1 : FAILING_STREAK
  return (errorTimesMs[requiredStreak - 1] ?? 0) > lastSuccessMs
}

function getLastErrorMs({ errorTimesMs }: HealthReport): number {
  return errorTimesMs[0] ?? 0
}
