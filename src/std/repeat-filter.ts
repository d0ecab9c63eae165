import { BoundedMap } from './bounded-map.ts'

/**
 * Keeps a log from repeating itself: a text is new once in `intervalMs`. It remembers the last
 * `textsMax` texts. With 1, a text is new again as soon as another one came between.
 */
export class RepeatFilter {
  private readonly intervalMs: number
  /** By text: until when it is a repetition. */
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

  /** Every text is new again. */
  clear(): void {
    this.quietUntilMs.clear()
  }
}
