import { formatDuration } from '#std/duration.ts'
import type { Logger } from './logger.ts'

/** How often progress is logged. */
const INTERVAL_MS = 5_000

/** Counts of what a program is waiting for during shutdown, e.g. `{ requests: 3 }`. */
export type PendingCounts = Readonly<Record<string, number>>

/**
 * Periodically logs what a graceful shutdown is still waiting for and how much time is left, so
 * that an operator can tell a slow shutdown from a hung one.
 */
export class DrainProgress {
  private readonly timer: NodeJS.Timeout

  /** `deadlineMs` is on the `performance.now()` clock. */
  constructor(logger: Logger, deadlineMs: number, getPendingCounts: () => PendingCounts) {
    const log = (): void => {
      if (performance.now() > deadlineMs) return
      const counts = getPendingCounts()
      if (Object.values(counts).every((count) => count === 0)) return
      const remainingMs = Math.max(0, Math.round((deadlineMs - performance.now()) / 1_000) * 1_000)
      logger.info('waiting for requests in flight', {
        ...counts,
        'at-most': formatDuration(remainingMs),
      })
    }
    log()
    this.timer = setInterval(log, INTERVAL_MS).unref()
  }

  stop(): void {
    clearInterval(this.timer)
  }
}
