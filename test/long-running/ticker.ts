const TICK_MS = 10

/** A shared timer for the load: services and clients act at its ticks. */
export class Ticker {
  private waiting: { atMs: number; wake: () => void }[] = []
  private readonly timer = setInterval(() => this.tick(), TICK_MS)

  /** Resolves at the first tick after `ms`. */
  async after(ms: number): Promise<void> {
    const atMs = performance.now() + ms
    await new Promise<void>((wake) => {
      this.waiting.push({ atMs, wake })
    })
  }

  stop(): void {
    clearInterval(this.timer)
    for (const { wake } of this.waiting.splice(0)) wake()
  }

  private tick(): void {
    const nowMs = performance.now()
    const due = this.waiting.filter(({ atMs }) => atMs <= nowMs)
    if (due.length === 0) return
    this.waiting = this.waiting.filter(({ atMs }) => atMs > nowMs)
    for (const { wake } of due) wake()
  }
}
