import { formatDuration } from '../std/duration.ts'
import type { Logger } from './logger.ts'

/** The interval of the lines. */
const INTERVAL_MS = 5_000

/** The things that a program waits for while it stops, with their numbers: `{ requests: 3 }`. */
export type Pending = Readonly<Record<string, number>>

/**
 * Logs what a program that stops still waits for, and for how long at most, so that an operator can
 * tell a slow shutdown from one that hangs.
 */
export class DrainProgress {
  private readonly timer: NodeJS.Timeout

  /** `deadlineMs` is in the time of `performance.now()`. */
  constructor(logger: Logger, deadlineMs: number, pending: () => Pending) {
    const log = (): void => {
      const counts = pending()
      if (Object.values(counts).every((count) => count === 0)) return
      const restMs = Math.max(0, Math.round((deadlineMs - performance.now()) / 1_000) * 1_000)
      logger.info('waiting for requests in flight', {
        ...counts,
        'at-most': formatDuration(restMs),
      })
    }
    log()
    this.timer = setInterval(log, INTERVAL_MS).unref()
  }

  stop(): void {
    clearInterval(this.timer)
  }
}
