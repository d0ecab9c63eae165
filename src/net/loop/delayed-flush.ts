/** An object with output that is not urgent. */
export interface Delaying {
  flush(): void
}

const DELAY_MS = 5

/** Flushes output that found nothing to ride with, within a few milliseconds and on one timer. */
export class DelayedFlush {
  private readonly waiting = new Set<Delaying>()
  private timer: NodeJS.Timeout | undefined
  private readonly run = (): void => {
    for (const delaying of this.waiting) {
      this.waiting.delete(delaying)
      delaying.flush()
    }
  }

  /** The first one to wait starts the time anew, so that steady traffic never reaches its end. */
  add(delaying: Delaying): void {
    if (this.waiting.size === 0)
      this.timer = this.timer?.refresh() ?? setTimeout(this.run, DELAY_MS)
    this.waiting.add(delaying)
  }

  /** Its output has left with other output. */
  delete(delaying: Delaying): void {
    this.waiting.delete(delaying)
  }
}
