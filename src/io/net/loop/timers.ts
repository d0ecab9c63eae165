/** Injectable clocks and timers. The simulator passes in virtual ones. */
export interface Timers {
  /** Monotonic time. Only differences are meaningful. */
  nowMs(): number
  /** Wall-clock time, in milliseconds since the Unix epoch. */
  wallClockMs(): number
  /** Calls `run` after `delayMs`. Returns a function that cancels the timer. */
  after(delayMs: number, run: () => void): () => void
  every(intervalMs: number, run: () => void): () => void
  wait(delayMs: number): Promise<void>
}

/** The real clocks and timers. The timers do not keep the process alive. */
export const SYSTEM_TIMERS: Timers = {
  nowMs: () => performance.now(),
  wallClockMs: () => Date.now(),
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
