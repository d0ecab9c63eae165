import { growingMs } from '../std/backoff.ts'

/** So many deaths within the window end the node: another start of a worker would not help. */
const DEATHS_MAX = 5
const WINDOW_MS = 60_000

/** Before the first replacement; doubled with each further death within the window. */
const FIRST_DELAY_MS = 50

/** Decides when a worker that died is replaced. */
export class WorkerDeaths {
  private times: readonly number[] = []

  /** A worker died. How long to wait before the next one starts; undefined: give up. */
  delayAfter(nowMs: number): number | undefined {
    this.times = [...this.times.filter((timeMs) => timeMs > nowMs - WINDOW_MS), nowMs]
    const count = this.times.length
    return count >= DEATHS_MAX ? undefined : growingMs(count - 1, { minMs: FIRST_DELAY_MS })
  }
}
