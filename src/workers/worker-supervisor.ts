import type { Logger } from '../log/logger.ts'
import { growingMs } from '../std/backoff.ts'
import type { WorkerEnd } from './worker-process.ts'

/** Has workers that died replaced, and gives up when they die too often. */
export class WorkerSupervisor {
  /** Resolves when another start would not help. */
  readonly failed: Promise<Error>
  private readonly logger: Logger
  private readonly deaths = new WorkerDeaths()
  private giveUp: (error: Error) => void = () => {}

  constructor(logger: Logger) {
    this.logger = logger
    this.failed = new Promise((resolve) => {
      this.giveUp = resolve
    })
  }

  /** A worker died. Calls `replace` in a moment, unless too many have died. */
  died(worker: string | number, end: WorkerEnd, replace: () => void): void {
    this.logger.error('worker died', { worker, ...end })
    const delayMs = this.deaths.delayAfter(performance.now())
    if (delayMs === undefined) this.giveUp(new Error('five workers died within a minute'))
    else setTimeout(replace, delayMs)
  }
}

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
