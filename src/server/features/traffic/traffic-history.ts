/** How many steps are kept, and how long each is: 15 minutes in all. */
export const STEPS = 90
export const STEP_MS = 10_000

/** The counts of a step, in the order of the totals. */
export interface TrafficStep {
  /** The number of the step since 1970: the same on all nodes. */
  readonly step: number
  readonly counts: readonly number[]
}

/**
 * The last minutes of some counters, from totals that are read once per step: counting costs
 * requests nothing more.
 *
 *     totals   [ 100 │ 3 ]   [ 160 │ 3 ]   [ 170 │ 5 ]
 *     steps           [ 60 │ 0 ]    [ 10 │ 2 ]
 */
export class TrafficHistory {
  private readonly width: number
  /** The counts of each step, one after the other, in a ring. */
  private readonly counts: Uint32Array
  private readonly steps = new Float64Array(STEPS)
  private last: readonly number[]
  private next = 0

  /** `totals` are the counters now. */
  constructor(totals: readonly number[]) {
    this.width = totals.length
    this.counts = new Uint32Array(STEPS * totals.length)
    this.last = totals
  }

  sample(totals: readonly number[], step: number): void {
    const at = this.next * this.width
    for (let i = 0; i < this.width; i++) {
      const [total, last] = [totals[i] as number, this.last[i] as number]
      // A counter that is lower than before has begun anew.
      this.counts[at + i] = total >= last ? total - last : total
    }
    this.steps[this.next] = step
    this.last = totals
    this.next = (this.next + 1) % STEPS
  }

  /** The counts of all steps since `first`. */
  totalSince(first: number): number[] {
    const total = Array.from({ length: this.width }, () => 0)
    for (let row = 0; row < STEPS; row++) {
      if ((this.steps[row] as number) < first) continue
      const at = row * this.width
      for (let i = 0; i < this.width; i++) {
        total[i] = (total[i] as number) + (this.counts[at + i] as number)
      }
    }
    return total
  }

  /** The steps since `first`, oldest first; those in which nothing was counted are left out. */
  since(first: number): TrafficStep[] {
    const found: TrafficStep[] = []
    for (let i = 0; i < STEPS; i++) {
      const row = (this.next + i) % STEPS
      const step = this.steps[row] as number
      const counts = Array.from(this.counts.subarray(row * this.width, (row + 1) * this.width))
      if (step >= first && counts.some((count) => count > 0)) found.push({ step, counts })
    }
    return found
  }
}
