/** The clocks and timers of a process. The simulator hands in virtual ones. */
export interface Timers {
  /** Never goes back; only differences mean something. */
  nowMs(): number
  /** Milliseconds since 1970. */
  dateMs(): number
  /** The returned call cancels the timer. */
  after(delayMs: number, run: () => void): () => void
  every(intervalMs: number, run: () => void): () => void
  wait(delayMs: number): Promise<void>
}

/** None of its timers keeps the process alive. */
export const SYSTEM_TIMERS: Timers = {
  nowMs: () => performance.now(),
  dateMs: () => Date.now(),
  after: (delayMs, run) => {
    const timer = setTimeout(run, delayMs).unref()
    return () => clearTimeout(timer)
  },
  every: (intervalMs, run) => {
    const timer = setInterval(run, intervalMs).unref()
    return () => clearInterval(timer)
  },
  wait: async (delayMs) => new Promise((resolve) => void setTimeout(resolve, delayMs).unref()),
}
