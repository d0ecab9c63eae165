/** An object with pending output that is not urgent. */
export interface Delaying {
  flush(): void
}

const DELAY_MS = 5

/**
 * Flushes output that could not piggyback on other writes, within a few ms and on one shared timer.
 */
export class DelayedFlush {
  private readonly waiting = new Set<Delaying>()
  private timer: NodeJS.Timeout | undefined
  private readonly run = (): void => {
    for (const delaying of this.waiting) {
      this.waiting.delete(delaying)
      delaying.flush()
    }
  }

  /** The timer restarts when the set becomes non-empty, so it never fires under steady traffic. */
  add(delaying: Delaying): void {
    if (this.waiting.size === 0)
      this.timer = this.timer?.refresh() ?? setTimeout(this.run, DELAY_MS)
    this.waiting.add(delaying)
  }

  /** Cancels the flush, because the output was sent along with another write. */
  delete(delaying: Delaying): void {
    this.waiting.delete(delaying)
  }
}
