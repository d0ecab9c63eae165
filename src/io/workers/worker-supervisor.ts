import type { Logger } from '../log/logger.ts'
import { exponentialDelayMs } from '#std/backoff.ts'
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
   * Handles a worker crash. Calls `restart` after a backoff, unless the workers are in a crash
   * loop.
   */
  onWorkerDied(worker: string | number, exit: WorkerExit, restart: () => void): void {
    this.logger.error('worker died', { worker, ...exit })
    const delayMs = this.backoff.nextDelayMs(performance.now())
    if (delayMs === undefined) this.giveUp(new Error('five workers died within a minute'))
    else setTimeout(restart, delayMs)
  }
}

/**
 * Number of worker crashes within WINDOW_MS that counts as a crash loop, which stops the program.
 */
const CRASHES_MAX = 5
const WINDOW_MS = 60_000

/** Delay before the first restart. It doubles with each additional crash within WINDOW_MS. */
const FIRST_DELAY_MS = 50

/** Computes the backoff for restarting workers. */
export class RestartBackoff {
  private crashTimesMs: readonly number[] = []

  /**
   * Records a worker crash. Returns the delay before the restart, or undefined if a crash loop was
   * detected.
   */
  nextDelayMs(nowMs: number): number | undefined {
    this.crashTimesMs = [...this.crashTimesMs.filter((timeMs) => timeMs > nowMs - WINDOW_MS), nowMs]
    const recentCrashCount = this.crashTimesMs.length
    return recentCrashCount >= CRASHES_MAX
      ? undefined
      : exponentialDelayMs(recentCrashCount - 1, { minMs: FIRST_DELAY_MS })
  }
}
