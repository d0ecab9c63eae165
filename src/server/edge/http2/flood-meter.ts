/** How long events are counted before the count begins again. */
const WINDOW_MS = 1_000

/** Counts events, and tells when there were more than `max` within a second. */
export class FloodMeter {
  private readonly max: number
  private count = 0
  private windowStartMs = -Infinity

  constructor(max: number) {
    this.max = max
  }

  /** Counts events; whether they are too many. */
  isFlood(nowMs: number, count = 1): boolean {
    if (nowMs - this.windowStartMs >= WINDOW_MS) {
      this.windowStartMs = nowMs
      this.count = 0
    }
    this.count += count
    return this.count > this.max
  }
}
