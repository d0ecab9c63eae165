const ITEMS_PER_TURN = 4

/** Between two throttled turns: 400 items pass in a second. */
const THROTTLED_TURN_MS = 10

type Wait = (turn: () => void) => void

/**
 * Spaces out closes of abusive connections: clients that reconnect at once then arrive spaced out,
 * too.
 */
export function throttled(turn: () => void): void {
  setTimeout(turn, THROTTLED_TURN_MS).unref()
}

/**
 * Passes a few items per turn of the event loop, in order, however many arrive at once, so that
 * other work waits for a few of them at most.
 *
 *     enqueue ──▶ [ d c b a ] ──▶ four a turn ──▶ pass
 */
export class PerTurnQueue<Item> {
  private readonly pass: (item: Item) => void
  private readonly wait: Wait
  private readonly waiting: Item[] = []
  private passed = 0
  private isTicking = false

  /** `wait` calls back at the next turn; by default that is the next turn of the event loop. */
  constructor(pass: (item: Item) => void, wait: Wait = setImmediate) {
    this.pass = pass
    this.wait = wait
  }

  /** Passes the item at once if this turn has room, else in a later turn. */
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
