export interface BatchLimits {
  readonly size: number
  /** A batch is no longer held once its first item has waited this long. */
  readonly gatherMsMax: number
}

const DEFAULT_LIMITS: BatchLimits = { size: 4, gatherMsMax: 5 }

/** The delay between throttled batches, which allows 400 items per second. */
const THROTTLE_INTERVAL_MS = 10

type Scheduler = (runBatch: () => void) => void

/**
 * Schedules the next batch after a short delay. Used to rate-limit the closing of abusive
 * connections, which also slows down clients that reconnect immediately.
 */
export function scheduleThrottled(runBatch: () => void): void {
  setTimeout(runBatch, THROTTLE_INTERVAL_MS).unref()
}

/**
 * A FIFO queue that processes only a few items per event-loop iteration, so that a burst delays
 * other work by at most one small batch.
 *
 *     enqueue ──▶ [ d c b a ] ──▶ one batch ──▶ handle
 */
export class PacedQueue<Item> {
  private readonly handleItem: (item: Item) => void
  private readonly schedule: Scheduler
  private readonly limits: BatchLimits
  private readonly queue: Item[] = []
  private batchCount = 0
  private isScheduled = false
  private isGathering = false
  private gatherUntilMs = 0

  /** `schedule` runs the next batch; by default, in the next event-loop iteration. */
  constructor(
    handleItem: (item: Item) => void,
    schedule: Scheduler = setImmediate,
    limits = DEFAULT_LIMITS,
  ) {
    this.limits = limits
    this.handleItem = handleItem
    this.schedule = schedule
  }

  /** Handles the item immediately if the current batch has capacity, and queues it otherwise. */
  enqueue(item: Item): void {
    if (this.batchCount < this.limits.size && this.queue.length === 0) {
      this.batchCount += 1
      this.handleItem(item)
    } else {
      this.queue.push(item)
    }
    this.scheduleBatch()
  }

  /**
   * Queues the item, and holds its batch for as long as each iteration adds another one. Node
   * accepts one connection per iteration, and handshakes cost less back to back, with their
   * code in the CPU cache.
   */
  gather(item: Item): void {
    if (this.queue.push(item) === 1)
      this.gatherUntilMs = performance.now() + this.limits.gatherMsMax
    this.isGathering = this.queue.length < this.limits.size
    this.scheduleBatch()
  }

  private scheduleBatch(): void {
    if (this.isScheduled) return
    this.isScheduled = true
    this.schedule(this.runBatch)
  }

  private readonly runBatch = (): void => {
    if (this.isGathering) {
      this.isGathering = false
      if (performance.now() < this.gatherUntilMs) return this.schedule(this.runBatch)
    }
    const batch = this.queue.splice(0, this.limits.size)
    this.batchCount = batch.length
    for (const item of batch) this.handleItem(item)
    this.isScheduled = batch.length > 0
    if (this.isScheduled) this.schedule(this.runBatch)
  }
}
