import type { RouteKey } from '#core/routing-table/route-key.ts'
import { LATENCY_BUCKETS } from '#io/metrics/histogram.ts'
import type { OutcomeCounts } from '../../proxy/request-outcome.ts'
import { type TrafficPointDocument, WINDOW_MINUTES_MAX } from './traffic-operations.ts'

/** The length of one interval (step). Steps are numbered from the Unix epoch on all nodes. */
export const STEP_MS = 10_000

/** How long after its end a step becomes a point. Lets all nodes sample their counters first. */
const PUBLISH_DELAY_MS = 1_000

/** An inclusive range of finished steps. */
interface StepWindow {
  readonly firstStep: number
  readonly lastStep: number
}

/**
 * One node's traffic counts for one sampling interval. Errors are keyed by name rather than by
 * index, because the set of causes differs between releases.
 */
export interface StepReport {
  readonly step: number
  /** The latency histogram: request counts per LATENCY_BUCKETS bucket. */
  readonly latency: readonly number[]
  readonly errors: Readonly<Record<string, number>>
  /** Complete responses from services, by status class. */
  readonly statuses: Readonly<Record<string, number>>
  readonly outcomes: OutcomeCounts
  readonly retries: number
  readonly limited: number
}

/** An endpoint's request count, errors and response statuses. */
export interface EndpointErrors extends Pick<StepReport, 'errors' | 'statuses'> {
  readonly routeKey: RouteKey
  readonly requests: number
}

export function getWindow(minutes = WINDOW_MINUTES_MAX): StepWindow {
  const lastStep = Math.floor((Date.now() - PUBLISH_DELAY_MS) / STEP_MS) - 1
  return { firstStep: lastStep + 1 - (minutes * 60_000) / STEP_MS, lastStep }
}

/**
 * Builds one data point per sampling interval up to `lastStep`, summing the reports of all nodes.
 */
export function buildPoints(
  reports: readonly StepReport[],
  { firstStep, lastStep }: StepWindow,
): TrafficPointDocument[] {
  const reportsByStep = new Map<number, StepReport[]>()
  for (const report of reports) {
    const stepReports = reportsByStep.get(report.step)
    if (stepReports === undefined) reportsByStep.set(report.step, [report])
    else stepReports.push(report)
  }
  return Array.from({ length: lastStep - firstStep + 1 }, (_, i) => {
    const step = firstStep + i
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
  return sumByName(reports.map(({ statuses }) => statuses))
}

export function sumOutcomes(reports: readonly StepReport[]): OutcomeCounts {
  return sumByName(reports.map(({ outcomes }) => outcomes))
}

/** Sums counts by name, omitting zeros. */
export function sumByName(
  countMaps: readonly Readonly<Record<string, number>>[],
): Record<string, number> {
  const totals: Record<string, number> = {}
  for (const [name, count] of countMaps.flatMap((counts) => Object.entries(counts))) {
    if (count > 0) totals[name] = (totals[name] ?? 0) + count
  }
  return totals
}

/** Merges the reports of several processes into one per endpoint. */
export function sumByEndpoint(reports: readonly EndpointErrors[]): EndpointErrors[] {
  const errorsByEndpoint = new Map<RouteKey, EndpointErrors>()
  for (const report of reports) {
    const { routeKey } = report
    const mergedErrors = errorsByEndpoint.get(routeKey) ?? {
      routeKey,
      requests: 0,
      errors: {},
      statuses: {},
    }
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
 * merged. Rejections do not count as errors here.
 */
export function findTopFailing(reports: readonly EndpointErrors[], max: number): EndpointErrors[] {
  const countFailures = ({ errors, statuses }: EndpointErrors): number =>
    sum(Object.values(errors)) - (errors['refused'] ?? 0) + (statuses?.['5xx'] ?? 0)
  return sumByEndpoint(reports)
    .filter((endpoint) => countFailures(endpoint) > 0)
    .toSorted((a, b) => countFailures(b) - countFailures(a))
    .slice(0, max)
}

function buildPoint(step: number, reports: readonly StepReport[]): TrafficPointDocument {
  const latency = Array.from({ length: LATENCY_BUCKETS.length + 1 }, (_, bucket) =>
    sum(reports.map((report) => report.latency[bucket] ?? 0)),
  )
  return {
    time: new Date(step * STEP_MS).toISOString(),
    requests: sum(latency),
    errors: sum(Object.values(sumErrors(reports))),
    statuses: sumStatuses(reports),
    outcomes: sumOutcomes(reports),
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

export function sum(counts: readonly number[]): number {
  return counts.reduce((total, count) => total + count, 0)
}
