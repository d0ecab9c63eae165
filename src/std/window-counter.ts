const WINDOW_MS = 1_000

/** Counts events in fixed one-second windows. Each window starts with its first event. */
export class WindowCounter {
  /** When the current window ends and the count resets. */
  resetsAtMs = Number.NEGATIVE_INFINITY
  private count = 0

  /** Records events and returns the total in the current window. */
  add(nowMs: number, events = 1): number {
    if (nowMs >= this.resetsAtMs) {
      this.resetsAtMs = nowMs + WINDOW_MS
      this.count = 0
    }
    this.count += events
    return this.count
  }
}
