import type { ErrorCause } from '#io/net/http/local-reply.ts'
import {
  formatOutcome,
  type OutcomeCounts,
  REQUEST_OUTCOMES,
  type RequestOutcome,
} from '../../proxy/request-outcome.ts'
import type { ReasonDocument } from './traffic-operations.ts'

const LISTED_PER_OUTCOME_MAX = 10

/** Why a request did not succeed. `cause` and `detail` are undefined for a service's own 5xx. */
export interface OutcomeReason {
  readonly outcome: RequestOutcome
  readonly status: number
  readonly cause: ErrorCause | undefined
  readonly detail: string | undefined
}

export interface ReasonReport extends OutcomeReason {
  readonly count: number
}

/**
 * The detail can contain internal addresses or the target that a client asked for, so callers who
 * may not read the request feed get only the category.
 */
export function describeReason(
  { outcome, status, cause, detail }: OutcomeReason,
  canReadPrivate: boolean,
): string {
  if (detail === undefined) return `the service responded with ${status}`
  if (canReadPrivate) return detail
  return cause === undefined || cause === 'refused'
    ? `${formatOutcome(outcome)} with status ${status}`
    : cause.replaceAll('_', ' ')
}

/**
 * Lists each outcome's most frequent reasons. The rest of its requests, including those of older
 * nodes, appear as `other reasons`, so that the reasons add up to `outcomes`.
 */
export function listReasons(
  reports: readonly ReasonReport[],
  outcomes: OutcomeCounts,
  canReadPrivate: boolean,
): ReasonDocument[] {
  const listOutcome = (outcome: RequestOutcome): ReasonDocument[] => {
    const counts = new Map<string, number>()
    for (const report of reports) {
      if (report.outcome !== outcome) continue
      const reason = describeReason(report, canReadPrivate)
      counts.set(reason, (counts.get(reason) ?? 0) + report.count)
    }
    const listed = [...counts].toSorted(([, a], [, b]) => b - a).slice(0, LISTED_PER_OUTCOME_MAX)
    let remaining = outcomes[outcome] ?? 0
    return [...listed, ['other reasons', Infinity] as const].map(([reason, reported]) => {
      // The reasons are fetched after the outcomes, so they may include a few more requests.
      const count = Math.min(reported, remaining)
      remaining -= count
      return { outcome, reason, count }
    })
  }
  return REQUEST_OUTCOMES.filter((outcome) => outcome !== 'succeeded')
    .flatMap(listOutcome)
    .filter(({ count }) => count > 0)
    .toSorted((a, b) => b.count - a.count)
}
