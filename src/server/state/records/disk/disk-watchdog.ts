import type { Timers } from '#io/net/loop/timers.ts'

/** Gives disk operations a deadline. A hung operation cannot be cancelled, only abandoned. */
export class DiskWatchdog {
  private readonly timers: Pick<Timers, 'after'>
  private readonly timeoutMs: number
  private readonly waiters = new Set<(error: Error) => void>()
  private overdueCount = 0

  constructor(timers: Pick<Timers, 'after'>, timeoutMs: number) {
    this.timers = timers
    this.timeoutMs = timeoutMs
  }

  /** Set while an operation is past its deadline. */
  get error(): string | undefined {
    if (this.overdueCount === 0) return undefined
    return `the disk has not responded for more than ${this.timeoutMs / 1_000} s`
  }

  /** Times an operation, and settles when it does. */
  async watch<Result>(operation: Promise<Result>): Promise<Result> {
    let isOverdue = false
    const cancel = this.timers.after(this.timeoutMs, () => {
      isOverdue = true
      this.overdueCount += 1
      for (const reject of this.waiters) reject(new Error(this.error))
      this.waiters.clear()
    })
    return operation.finally(() => {
      cancel()
      if (isOverdue) this.overdueCount -= 1
    })
  }

  /**
   * Runs a task that depends on the disk. Rejects as soon as a watched operation is overdue, and
   * does not start the task if one already is, so that tasks cannot pile up.
   */
  async guard<Result>(task: () => Promise<Result>): Promise<Result> {
    if (this.error !== undefined) throw new Error(this.error)
    return new Promise((resolve, reject) => {
      this.waiters.add(reject)
      void task()
        .then(resolve, reject)
        .finally(() => this.waiters.delete(reject))
    })
  }
}
