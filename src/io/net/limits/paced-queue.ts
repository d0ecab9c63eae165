import { OverloadQueue, type QueueEntry } from '#std/overload-queue.ts'

export interface BatchLimits {
  readonly size: number
  /** A batch also ends once its items have taken this long, since their cost varies widely. */
  readonly workMsMax?: number
  /** How long `gather` may hold a batch. */
  readonly gatherMsMax?: number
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
 * A queue that processes only a few items per event-loop iteration, so that a burst delays
 * other work by at most one small batch. OverloadQueue decides their order.
 *
 *     enqueue ──▶ [ d c b a ] ──▶ one batch ──▶ handle
 */
export class PacedQueue<Item> extends OverloadQueue<Item> {
  private readonly handleItem: (item: Item) => void
  private readonly schedule: Scheduler
  private readonly limits: BatchLimits
  private batchCount = 0
  private batchWorkMs = 0
  private isScheduled = false
  private isGathering = false
  private gatherUntilMs = 0

  /** `schedule` runs the next batch; by default, in the next event-loop iteration. */
  constructor(
    handleItem: (item: Item) => void,
    schedule: Scheduler = (runBatch) => setImmediate(runBatch),
    limits = DEFAULT_LIMITS,
  ) {
    super()
    this.limits = limits
    this.handleItem = handleItem
    this.schedule = schedule
  }

  /** Handles the item immediately if the current batch has capacity, and queues it otherwise. */
  enqueue(item: Item): void {
    if (this.tryAdmit()) this.handleItem(item)
    else this.add(item)
    this.scheduleBatch()
  }

  /** Returns true if the current batch has room for an item that the caller handles itself. */
  tryAdmit(): boolean {
    if (this.isBatchFilledTo(1) || this.size > 0) return false
    this.batchCount += 1
    // A batch lasts until it is half full, so that light traffic rarely schedules a callback.
    if (this.isBatchFilledTo(0.5)) this.scheduleBatch()
    return true
  }

  /** Counts the time that the caller spent on an admitted item towards `workMsMax`. */
  charge(sinceMs: number): void {
    this.batchWorkMs += performance.now() - sinceMs
    if (this.isBatchFilledTo(0.5)) this.scheduleBatch()
  }

  /** Queues the item for a later batch. */
  override add(item: Item, keys: readonly string[] = []): QueueEntry<Item> {
    const entry = super.add(item, keys, performance.now())
    this.scheduleBatch()
    return entry
  }

  /**
   * Queues the item, and holds its batch for as long as each iteration adds another one. Node
   * accepts one connection per iteration, and handshakes cost less back to back, with their
   * code in the CPU cache.
   */
  gather(item: Item, keys?: readonly string[]): QueueEntry<Item> {
    if (this.size === 0) this.gatherUntilMs = performance.now() + (this.limits.gatherMsMax ?? 0)
    this.isGathering = this.size + 1 < this.limits.size
    return this.add(item, keys)
  }

  private isBatchFilledTo(fraction: number): boolean {
    const { size, workMsMax = Infinity } = this.limits
    return this.batchCount >= fraction * size || this.batchWorkMs >= fraction * workMsMax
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
    const nowMs = performance.now()
    this.batchCount = 0
    this.batchWorkMs = 0
    while (this.size > 0 && !this.isBatchFilledTo(1)) {
      this.batchCount += 1
      this.handleItem(this.take(nowMs) as Item)
      this.batchWorkMs = performance.now() - nowMs
    }
    this.isScheduled = this.batchCount > 0
    if (this.isScheduled) this.schedule(this.runBatch)
  }
}
