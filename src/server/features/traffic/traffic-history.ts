/**
 * The number of sampling intervals (steps) that are retained, and the length of each: 15 minutes in
 * total.
 */
export const STEP_COUNT = 90
export const STEP_MS = 10_000

/** The increase of each counter during one sampling interval. */
export interface TrafficStep {
  /** The index of the sampling interval since the Unix epoch. It is the same on all nodes. */
  readonly step: number
  readonly counts: readonly number[]
}

/**
 * A short time series for a set of counters. It samples their totals once per step, so it adds no
 * per-request overhead.
 *
 *     totals   [ 100 │ 3 ]   [ 160 │ 3 ]   [ 170 │ 5 ]
 *     steps           [ 60 │ 0 ]    [ 10 │ 2 ]
 */
export class TrafficHistory {
  private readonly columnCount: number
  /** A ring buffer with one row of counts per step. */
  private readonly counts: Uint32Array
  private readonly steps = new Float64Array(STEP_COUNT)
  private lastTotals: readonly number[]
  private nextRow = 0

  /** `totals` are the current counter values. */
  constructor(totals: readonly number[]) {
    this.columnCount = totals.length
    this.counts = new Uint32Array(STEP_COUNT * totals.length)
    this.lastTotals = totals
  }

  sample(totals: readonly number[], step: number): void {
    const offset = this.nextRow * this.columnCount
    for (let i = 0; i < this.columnCount; i++) {
      const [total, lastTotal] = [totals[i] as number, this.lastTotals[i] as number]
      // A counter that has decreased was reset.
      this.counts[offset + i] = total >= lastTotal ? total - lastTotal : total
    }
    this.steps[this.nextRow] = step
    this.lastTotals = totals
    this.nextRow = (this.nextRow + 1) % STEP_COUNT
  }

  /** Sums the counts of all steps from `firstStep` on. */
  totalSince(firstStep: number): number[] {
    const total = Array.from({ length: this.columnCount }, () => 0)
    for (let row = 0; row < STEP_COUNT; row++) {
      if ((this.steps[row] as number) < firstStep) continue
      const offset = row * this.columnCount
      for (let i = 0; i < this.columnCount; i++) {
        total[i] = (total[i] as number) + (this.counts[offset + i] as number)
      }
    }
    return total
  }

  /** Returns the steps from `firstStep` on, oldest first, omitting those with no counts. */
  getStepsSince(firstStep: number): TrafficStep[] {
    const result: TrafficStep[] = []
    for (let i = 0; i < STEP_COUNT; i++) {
      const row = (this.nextRow + i) % STEP_COUNT
      const step = this.steps[row] as number
      const counts = Array.from(
        this.counts.subarray(row * this.columnCount, (row + 1) * this.columnCount),
      )
      if (step >= firstStep && counts.some((count) => count > 0)) result.push({ step, counts })
    }
    return result
  }
}
