/**
 * Runs asynchronous tasks one at a time, in the order of the calls. A task never begins within the
 * call that adds it. A task that fails rejects for its callers only, and the next one runs.
 */
export class SerialQueue {
  private last: Promise<unknown> = Promise.resolve()

  async run<Result>(task: () => Promise<Result>): Promise<Result> {
    const result = this.last.then(task)
    this.last = result.catch(() => {})
    return result
  }

  /** Resolves when all tasks that were added so far have ended. Never rejects. */
  async settled(): Promise<void> {
    await this.last
  }
}

/**
 * Runs writes one at a time, and joins all calls that come during a write into one further write.
 * So a slow disk has one write in progress and at most one waiting, however often the data changes.
 */
export class CoalescedWrites<Result = void> {
  private readonly queue = new SerialQueue()
  private waiting: Promise<Result> | undefined

  /**
   * Settles with a write that began after this call. If one is waiting already, `write` is not
   * called. Therefore each `write` must take the data as it is when the write begins.
   */
  async run(write: () => Promise<Result>): Promise<Result> {
    this.waiting ??= this.queue.run(async () => {
      this.waiting = undefined
      return write()
    })
    return this.waiting
  }

  /** Resolves when all writes that were asked for so far have ended. Never rejects. */
  async settled(): Promise<void> {
    await this.queue.settled()
  }
}
