const WINDOW_MS = 1_000

/** Counts events in windows of a second. Each window begins with its first event. */
export class WindowCounter {
  /** When the count begins anew. */
  endsMs = Number.NEGATIVE_INFINITY
  private count = 0

  /** Counts events, and returns how many their window has so far. */
  add(nowMs: number, events = 1): number {
    if (nowMs >= this.endsMs) {
      this.endsMs = nowMs + WINDOW_MS
      this.count = 0
    }
    this.count += events
    return this.count
  }
}
