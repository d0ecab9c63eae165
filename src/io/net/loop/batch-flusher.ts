/** An object that batches output during an event-loop iteration and writes it at the end. */
export interface Flushable {
  flushWrites(): void
  /** Called once the whole batch has been flushed. */
  afterFlush?(): void
}

/**
 * Flushes all objects that batched output during this event-loop iteration. It uses one
 * `setImmediate`, which runs after all readable sockets have been read and before the loop blocks.
 */
export class BatchFlusher {
  private pendingFlushables: Flushable[] = []
  private readonly flushAll = (): void => {
    const batch = this.pendingFlushables
    this.pendingFlushables = []
    for (const flushable of batch) flushable.flushWrites()
    for (const flushable of batch) flushable.afterFlush?.()
  }

  /** Schedules a flush. `flushable` must not be added again until it has been flushed. */
  add(flushable: Flushable): void {
    if (this.pendingFlushables.push(flushable) === 1) setImmediate(this.flushAll)
  }
}
