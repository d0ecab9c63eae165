import type { Logger } from '../log/logger.ts'
import { exponentialDelayMs } from '../std/backoff.ts'
import type { WorkerExit } from './worker-process.ts'

/** Restarts workers that die, and gives up on a crash loop. */
export class WorkerSupervisor {
  /** Resolves when the supervisor gives up restarting workers. */
  readonly failed: Promise<Error>
  private readonly logger: Logger
  private readonly backoff = new RestartBackoff()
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
  onWorkerDied(worker: string | number, exit: WorkerExit, restart: () => void): void {
    this.logger.error('worker died', { worker, ...exit })
    const delayMs = this.backoff.nextDelayMs(performance.now())
    if (delayMs === undefined) this.giveUp(new Error('five workers died within a minute'))
    else setTimeout(restart, delayMs)
  }
}

/** This many deaths within the window count as a crash loop, which stops the program. */
const DEATHS_MAX = 5
const WINDOW_MS = 60_000

/** Delay before the first restart. Doubles with each further death within the window. */
const FIRST_DELAY_MS = 50

/** Computes the backoff for restarting workers. */
export class RestartBackoff {
  private deathTimesMs: readonly number[] = []

  /** Records a death. Returns the delay before the restart, or undefined to give up. */
  nextDelayMs(nowMs: number): number | undefined {
    this.deathTimesMs = [...this.deathTimesMs.filter((timeMs) => timeMs > nowMs - WINDOW_MS), nowMs]
    const count = this.deathTimesMs.length
    return count >= DEATHS_MAX
      ? undefined
      : exponentialDelayMs(count - 1, { minMs: FIRST_DELAY_MS })
  }
}
