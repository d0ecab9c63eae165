/** An object with output that is not urgent. */
export interface Delaying {
  flush(): void
}

const DELAY_MS = 5

/** Flushes output that found nothing to ride with, within a few milliseconds and on one timer. */
export class DelayedFlush {
  private readonly waiting = new Set<Delaying>()
  private isRunning = false
  private readonly run = (): void => {
    this.isRunning = false
    const due = [...this.waiting]
    this.waiting.clear()
    for (const delaying of due) delaying.flush()
  }

  add(delaying: Delaying): void {
    this.waiting.add(delaying)
    if (this.isRunning) return
    this.isRunning = true
    setTimeout(this.run, DELAY_MS)
  }
}
