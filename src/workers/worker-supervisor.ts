import type { Logger } from '../log/logger.ts'
import { growingMs } from '../std/backoff.ts'
import type { WorkerEnd } from './worker-process.ts'

/** Restarts workers that die, and gives up on a crash loop. */
export class WorkerSupervisor {
  /** Resolves when the supervisor gives up restarting workers. */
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

  /**
   * Handles a worker's death: calls `restart` after a backoff, unless too many workers have died.
   */
  died(worker: string | number, end: WorkerEnd, replace: () => void): void {
    this.logger.error('worker died', { worker, ...end })
    const delayMs = this.deaths.delayAfter(performance.now())
    if (delayMs === undefined) this.giveUp(new Error('five workers died within a minute'))
    else setTimeout(replace, delayMs)
  }
}

/** This many deaths within the window count as a crash loop, which stops the program. */
const DEATHS_MAX = 5
const WINDOW_MS = 60_000

/** Delay before the first restart. Doubles with each further death within the window. */
const FIRST_DELAY_MS = 50

/** Computes the backoff for restarting workers. */
export class WorkerDeaths {
  private times: readonly number[] = []

  /** Records a death. Returns the delay before the restart, or undefined to give up. */
  delayAfter(nowMs: number): number | undefined {
    this.times = [...this.times.filter((timeMs) => timeMs > nowMs - WINDOW_MS), nowMs]
    const count = this.times.length
    return count >= DEATHS_MAX ? undefined : growingMs(count - 1, { minMs: FIRST_DELAY_MS })
  }
}
