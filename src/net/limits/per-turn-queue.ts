const ITEMS_PER_TURN = 4

/** The delay between throttled batches, which allows 400 items per second. */
const THROTTLED_TURN_MS = 10

type Wait = (turn: () => void) => void

/**
 * A scheduler that paces the closing of abusive connections, so that clients that reconnect
 * immediately are paced as well.
 */
export function throttled(turn: () => void): void {
  setTimeout(turn, THROTTLED_TURN_MS).unref()
}

/**
 * A FIFO queue that processes only a few items per event-loop iteration, so that a burst delays
 * other work by at most one small batch.
 *
 *     enqueue ──▶ [ d c b a ] ──▶ four per batch ──▶ handle
 */
export class PerTurnQueue<Item> {
  private readonly pass: (item: Item) => void
  private readonly wait: Wait
  private readonly waiting: Item[] = []
  private passed = 0
  private isTicking = false

  /** `schedule` runs the next batch; by default, in the next event-loop iteration. */
  constructor(pass: (item: Item) => void, wait: Wait = setImmediate) {
    this.pass = pass
    this.wait = wait
  }

  /** Handles the item immediately if the current batch has capacity, and queues it otherwise. */
  enqueue(item: Item): void {
    if (this.passed < ITEMS_PER_TURN && this.waiting.length === 0) {
      this.passed += 1
      this.pass(item)
    } else {
      this.waiting.push(item)
    }
    if (this.isTicking) return
    this.isTicking = true
    this.wait(this.turn)
  }

  private readonly turn = (): void => {
    const few = this.waiting.splice(0, ITEMS_PER_TURN)
    this.passed = few.length
    for (const item of few) this.pass(item)
    this.isTicking = few.length > 0
    if (this.isTicking) this.wait(this.turn)
  }
}
