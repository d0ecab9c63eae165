/** An object with pending output that is not urgent. */
export interface DelayedFlushable {
  flush(): void
}

const DELAY_MS = 5

/**
 * Flushes non-urgent output after a few milliseconds, unless another write has carried it first.
 * All objects share one timer.
 */
export class DelayedFlusher {
  private readonly pending = new Set<DelayedFlushable>()
  private timer: NodeJS.Timeout | undefined
  private readonly run = (): void => {
    for (const flushable of this.pending) {
      this.pending.delete(flushable)
      flushable.flush()
    }
  }

  /**
   * Schedules a delayed flush. The timer restarts whenever the pending set becomes non-empty, so it
   * never fires under steady traffic.
   */
  add(flushable: DelayedFlushable): void {
    if (this.pending.size === 0)
      this.timer = this.timer?.refresh() ?? setTimeout(this.run, DELAY_MS)
    this.pending.add(flushable)
  }

  /** Cancels the flush, because the output was sent along with another write. */
  delete(flushable: DelayedFlushable): void {
    this.pending.delete(flushable)
  }
}
