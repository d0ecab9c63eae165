import { LATENCY_BUCKETS } from '#io/metrics/histogram.ts'
import { ERROR_CAUSES } from '#io/net/http/local-reply.ts'
import { STATUS_CLASSES } from '../../proxy/endpoint-metrics.ts'
import { REQUEST_OUTCOMES, type RequestOutcome } from '../../proxy/request-outcome.ts'
import type { Outcome } from '../../proxy/routing/client-exchange.ts'
import type { OutcomeReason, ReasonReport } from './outcome-reasons.ts'
import { StepCounters } from './step-counters.ts'
import type { StepReport } from './traffic-points.ts'

/** The first column of each group of counters. The latency buckets start at 0. */
const ERRORS_COLUMN = LATENCY_BUCKETS.length + 1
const STATUSES_COLUMN = ERRORS_COLUMN + ERROR_CAUSES.length
const OUTCOMES_COLUMN = STATUSES_COLUMN + STATUS_CLASSES.length
const RETRIES_COLUMN = OUTCOMES_COLUMN + REQUEST_OUTCOMES.length
const LIMITED_COLUMN = RETRIES_COLUMN + 1
const REASONS_COLUMN = LIMITED_COLUMN + 1

/** Each outcome has its own slots, so that varied denials cannot hide the reason for an outage. */
const REASONS_PER_OUTCOME_MAX = 10

/** The recent traffic of a process or of one endpoint, by 10-second interval (step). */
export class TrafficHistory {
  private readonly counters = new StepCounters()
  /** The reason that each column from REASONS_COLUMN on counts. */
  private readonly reasons: (OutcomeReason | undefined)[] = []

  get isEmpty(): boolean {
    return this.counters.isEmpty
  }

  addOutcome(step: number, outcome: RequestOutcome): void {
    this.counters.add(step, OUTCOMES_COLUMN + REQUEST_OUTCOMES.indexOf(outcome), 1)
  }

  /** Does nothing if the reason is new and its outcome has no free slot. */
  addReason(step: number, reason: OutcomeReason): void {
    const firstSlot = REQUEST_OUTCOMES.indexOf(reason.outcome) * REASONS_PER_OUTCOME_MAX
    let freeSlot: number | undefined
    for (let slot = firstSlot; slot < firstSlot + REASONS_PER_OUTCOME_MAX; slot++) {
      const known = this.reasons[slot]
      if (known === undefined) freeSlot ??= slot
      else if (known.status === reason.status && known.detail === reason.detail)
        return this.counters.add(step, REASONS_COLUMN + slot, 1)
    }
    if (freeSlot === undefined) return
    // Copy the detail, which may be a V8 sliced string that retains the whole request head.
    this.reasons[freeSlot] = structuredClone(reason)
    this.counters.add(step, REASONS_COLUMN + freeSlot, 1)
  }

  /** Counts a finished request's latency, and its error or else its status class. */
  addCompletion(step: number, { status, cause }: Outcome, latencyBucket: number): void {
    // A status above 599 counts as 5xx (RFC 9110 §15).
    const statusClass = Math.min(Math.max(Math.floor(status / 100), 1), STATUS_CLASSES.length)
    const column =
      cause === undefined
        ? STATUSES_COLUMN + statusClass - 1
        : ERRORS_COLUMN + ERROR_CAUSES.indexOf(cause)
    this.counters.add(step, column, 1)
    this.counters.add(step, latencyBucket, 1)
  }

  addRetriesAndLimits(step: number, retries: number, limited: number): void {
    if (retries > 0) this.counters.add(step, RETRIES_COLUMN, retries)
    if (limited > 0) this.counters.add(step, LIMITED_COLUMN, limited)
  }

  /** Drops the steps outside this inclusive range, and frees the slots of their reasons. */
  retain(firstStep: number, lastStep: number): void {
    this.counters.retain(firstStep, lastStep)
    if (this.reasons.length === 0) return
    const totals = this.counters.sum(firstStep)
    for (const slot of this.reasons.keys()) {
      if (totals[REASONS_COLUMN + slot] === undefined) this.reasons[slot] = undefined
    }
  }

  /** Returns the steps that have any counts. */
  getSteps(): StepReport[] {
    const rows = new Map<number, number[]>()
    this.counters.visit(0, Infinity, (step, column, count) => {
      const row = rows.get(step) ?? []
      row[column] = (row[column] ?? 0) + count
      rows.set(step, row)
    })
    return Array.from(rows, ([step, row]) => ({ step, ...toCounts(row) }))
  }

  getTotals(firstStep: number, lastStep?: number): Required<Omit<StepReport, 'step'>> {
    return toCounts(this.counters.sum(firstStep, lastStep))
  }

  getReasons(firstStep: number): ReasonReport[] {
    const totals = this.counters.sum(firstStep)
    return this.reasons.flatMap((reason, slot) => {
      const count = totals[REASONS_COLUMN + slot]
      return reason === undefined || count === undefined ? [] : [{ ...reason, count }]
    })
  }
}

function toCounts(row: readonly (number | undefined)[]): Required<Omit<StepReport, 'step'>> {
  const toNamedCounts = (names: readonly string[], column: number): Record<string, number> => {
    const counts: Record<string, number> = {}
    for (const [i, name] of names.entries()) {
      const count = row[column + i]
      if (count !== undefined) counts[name] = count
    }
    return counts
  }
  return {
    latency: [...LATENCY_BUCKETS, Infinity].map((_, bucket) => row[bucket] ?? 0),
    errors: toNamedCounts(ERROR_CAUSES, ERRORS_COLUMN),
    statuses: toNamedCounts(STATUS_CLASSES, STATUSES_COLUMN),
    outcomes: toNamedCounts(REQUEST_OUTCOMES, OUTCOMES_COLUMN),
    retries: row[RETRIES_COLUMN] ?? 0,
    limited: row[LIMITED_COLUMN] ?? 0,
  }
}
