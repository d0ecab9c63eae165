import { BoundedMap } from './bounded-map.ts'

/**
 * Suppresses repeated log messages, letting each through at most once per `intervalMs`. It
 * remembers the last `messagesMax` distinct messages. With 1, only consecutive repeats are
 * suppressed.
 */
export class RepeatFilter {
  private readonly intervalMs: number
  /** Maps each message to the time until which repeats of it are suppressed. */
  private readonly quietUntilMs: BoundedMap<string, number>

  constructor(intervalMs: number, textsMax = 100) {
    this.intervalMs = intervalMs
    this.quietUntilMs = new BoundedMap(textsMax)
  }

  isNew(text: string, nowMs: number): boolean {
    if (nowMs < (this.quietUntilMs.get(text) ?? 0)) return false
    this.quietUntilMs.delete(text)
    this.quietUntilMs.set(text, nowMs + this.intervalMs)
    return true
  }

  /** Forgets all messages. */
  clear(): void {
    this.quietUntilMs.clear()
  }
}
