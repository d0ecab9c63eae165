import type { RouteKey } from '../../../cluster/route-key.ts'
import { LATENCY_BUCKETS } from '../../../metrics/histogram.ts'
import { ERROR_CAUSES } from '../../../net/http/local-reply.ts'
import type { TrafficPointDocument } from './traffic-operations.ts'
import { STATUS_CLASSES, type TrafficTotals } from '../../proxy/endpoint-metrics.ts'
import { STEP_MS, STEP_COUNT, type TrafficStep } from './traffic-history.ts'

/**
 * One node's traffic counts for one sampling interval. Errors are keyed by name rather than by
 * index, because the set of causes differs between releases.
 */
export interface StepReport {
  readonly step: number
  /** The latency histogram: request counts per LATENCY_BUCKETS bucket. */
  readonly latency: readonly number[]
  readonly errors: Readonly<Record<string, number>>
  /** Complete responses from services, by status class. Omitted by 0.2.0 nodes. */
  readonly statuses?: Readonly<Record<string, number>>
  readonly retries: number
  readonly limited: number
}

/** An endpoint's request count, errors and response statuses. */
export interface EndpointErrors extends Pick<StepReport, 'errors' | 'statuses'> {
  readonly routeKey: RouteKey
  readonly requests: number
}

const ERRORS_OFFSET = LATENCY_BUCKETS.length + 1
const STATUSES_OFFSET = ERRORS_OFFSET + ERROR_CAUSES.length
const EXTRAS_OFFSET = STATUSES_OFFSET + STATUS_CLASSES.length

/**
 * Flattens totals into the columns of a TrafficHistory: latency, errors, statuses, then retries and
 * limits.
 */
export function toColumns(
  { latency, errors, statuses }: TrafficTotals,
  extraColumns: readonly number[],
): number[] {
  return [...latency, ...errors, ...statuses, ...extraColumns]
}

export function toEndpointErrors(routeKey: RouteKey, counts: readonly number[]): EndpointErrors {
  const { latency, errors, statuses = {} } = toStepReport({ step: 0, counts })
  return { routeKey, requests: sum(latency), errors, statuses }
}

export function toStepReport({ step, counts }: TrafficStep): StepReport {
  const toNamedCounts = (names: readonly string[], offset: number) =>
    Object.fromEntries(
      names
        .map((name, i) => [name, counts[offset + i] ?? 0] as const)
        .filter(([, count]) => count > 0),
    )
  const [retries = 0, limited = 0] = counts.slice(EXTRAS_OFFSET)
  return {
    step,
    latency: counts.slice(0, ERRORS_OFFSET),
    errors: toNamedCounts(ERROR_CAUSES, ERRORS_OFFSET),
    statuses: toNamedCounts(STATUS_CLASSES, STATUSES_OFFSET),
    retries,
    limited,
  }
}

/**
 * Builds one data point per sampling interval up to `lastStep`, summing the reports of all nodes.
 */
export function buildPoints(
  reports: readonly StepReport[],
  lastStep: number,
): TrafficPointDocument[] {
  const reportsByStep = new Map<number, StepReport[]>()
  for (const report of reports) {
    const stepReports = reportsByStep.get(report.step)
    if (stepReports === undefined) reportsByStep.set(report.step, [report])
    else stepReports.push(report)
  }
  return Array.from({ length: STEP_COUNT }, (_, i) => {
    const step = lastStep - STEP_COUNT + 1 + i
    return buildPoint(step, reportsByStep.get(step) ?? [])
  })
}

/** Sums the errors in these reports by cause. */
export function sumErrors(reports: readonly Pick<StepReport, 'errors'>[]): Record<string, number> {
  return sumByName(reports.map(({ errors }) => errors))
}

/** Sums the complete responses in these reports by status class. */
export function sumStatuses(
  reports: readonly Pick<StepReport, 'statuses'>[],
): Record<string, number> {
  return sumByName(reports.map(({ statuses = {} }) => statuses))
}

function sumByName(countMaps: readonly Readonly<Record<string, number>>[]): Record<string, number> {
  const totals: Record<string, number> = {}
  for (const [name, count] of countMaps.flatMap((counts) => Object.entries(counts))) {
    totals[name] = (totals[name] ?? 0) + count
  }
  return totals
}

/** Merges the reports of several processes into one per endpoint. */
export function sumByEndpoint(reports: readonly EndpointErrors[]): EndpointErrors[] {
  const errorsByEndpoint = new Map<RouteKey, EndpointErrors>()
  for (const report of reports) {
    const { routeKey } = report
    const mergedErrors = errorsByEndpoint.get(routeKey) ?? { routeKey, requests: 0, errors: {} }
    const requests = mergedErrors.requests + report.requests
    const reportsToMerge = [mergedErrors, report]
    errorsByEndpoint.set(routeKey, {
      routeKey,
      requests,
      errors: sumErrors(reportsToMerge),
      statuses: sumStatuses(reportsToMerge),
    })
  }
  return [...errorsByEndpoint.values()]
}

/**
 * Returns the endpoints with the most errors and 5xx responses, with each endpoint's reports
 * merged.
 */
export function findTopFailing(reports: readonly EndpointErrors[], max: number): EndpointErrors[] {
  const countFailures = ({ errors, statuses }: EndpointErrors): number =>
    sum(Object.values(errors)) + (statuses?.['5xx'] ?? 0)
  return sumByEndpoint(reports)
    .filter((endpoint) => countFailures(endpoint) > 0)
    .toSorted((a, b) => countFailures(b) - countFailures(a))
    .slice(0, max)
}

function buildPoint(step: number, reports: readonly StepReport[]): TrafficPointDocument {
  const latency = Array.from({ length: ERRORS_OFFSET }, (_, bucket) =>
    sum(reports.map((report) => report.latency[bucket] ?? 0)),
  )
  return {
    time: new Date(step * STEP_MS).toISOString(),
    requests: sum(latency),
    errors: sum(Object.values(sumErrors(reports))),
    statuses: sumStatuses(reports),
    p50_ms: toMs(quantile(LATENCY_BUCKETS, latency, 0.5)),
    p99_ms: toMs(quantile(LATENCY_BUCKETS, latency, 0.99)),
    retries: sum(reports.map(({ retries }) => retries)),
    limited: sum(reports.map(({ limited }) => limited)),
  }
}

/**
 * Estimates a quantile from a histogram by interpolating within its bucket. Returns undefined if
 * there are no observations. `counts` has one more item than `bounds`, for the overflow bucket.
 * Values in that bucket are treated as equal to the highest bound.
 */
export function quantile(
  bounds: readonly number[],
  counts: readonly number[],
  fraction: number,
): number | undefined {
  const total = sum(counts)
  if (total === 0) return undefined
  let countBelow = 0
  for (const [i, bound] of bounds.entries()) {
    const count = counts[i] as number
    if (count > 0 && countBelow + count >= total * fraction) {
      const lowerBound = i === 0 ? 0 : (bounds[i - 1] as number)
      return lowerBound + ((total * fraction - countBelow) / count) * (bound - lowerBound)
    }
    countBelow += count
  }
  return bounds.at(-1)
}

function toMs(seconds: number | undefined): number | undefined {
  return seconds === undefined ? undefined : Math.round(seconds * 10_000) / 10
}

function sum(counts: readonly number[]): number {
  return counts.reduce((total, count) => total + count, 0)
}
