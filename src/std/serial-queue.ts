/**
 * Runs async tasks one at a time, in FIFO order. A task never starts synchronously. A failed task
 * rejects only its own promise, and the next task still runs.
 */
export class SerialQueue {
  private lastTask: Promise<unknown> = Promise.resolve()

  async run<Result>(task: () => Promise<Result>): Promise<Result> {
    const result = this.lastTask.then(task)
    this.lastTask = result.catch(() => {})
    return result
  }

  /** Resolves once all tasks added so far have settled. Never rejects. */
  async settled(): Promise<void> {
    await this.lastTask
  }
}

/**
 * Runs writes one at a time, coalescing all calls made during a write into a single follow-up
 * write. A slow disk thus has one write in progress and at most one pending, however often the data
 * changes.
 */
export class CoalescedWrites<Result = void> {
  private readonly queue = new SerialQueue()
  private pendingWrite: Promise<Result> | undefined

  /**
   * Requests a write, and settles with the result of a write that starts after this call. If a
   * write is already queued, this call waits for that one and its own `write` callback never runs.
   * Every `write` must therefore read the latest data when it starts.
   */
  async run(write: () => Promise<Result>): Promise<Result> {
    this.pendingWrite ??= this.queue.run(async () => {
      this.pendingWrite = undefined
      return write()
    })
    return this.pendingWrite
  }

  /** Resolves once all writes requested so far have settled. Never rejects. */
  async settled(): Promise<void> {
    await this.queue.settled()
  }
}
