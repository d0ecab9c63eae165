import { BoundedMap } from './bounded-map.ts'

/**
 * Suppresses repeated log messages, letting each through at most once per `intervalMs`. It
 * remembers the last `messagesMax` distinct messages. If `messagesMax` is 1, only consecutive
 * repeats are suppressed.
 */
export class RepeatFilter {
  private readonly intervalMs: number
  /** Maps each message to the time until which repeats of it are suppressed. */
  private readonly suppressedUntilMs: BoundedMap<string, number>

  constructor(intervalMs: number, messagesMax = 100) {
    this.intervalMs = intervalMs
    this.suppressedUntilMs = new BoundedMap(messagesMax)
  }

  isNew(message: string, nowMs: number): boolean {
    if (nowMs < (this.suppressedUntilMs.get(message) ?? 0)) return false
    this.suppressedUntilMs.delete(message)
    this.suppressedUntilMs.set(message, nowMs + this.intervalMs)
    return true
  }

  /** Resets the filter, so that every message is logged again. */
  clear(): void {
    this.suppressedUntilMs.clear()
  }
}
