import { FairQueue, type Ticket } from './fair-queue.ts'
import { LinkedList, type ListNode } from './linked-list.ts'

/** The definition of overload, for every queue: its oldest item has waited this long. */
export const OVERLOAD_WAIT_MS = 250

/** During overload, the oldest item gets one turn in this many, so that it cannot starve. */
const OLDEST_TURN = 3

/** An item's place in an OverloadQueue. */
export interface QueueEntry<Item> {
  readonly item: Item
  readonly addedAtMs: number
  node: ListNode<QueueEntry<Item>> | undefined
  tickets: readonly Ticket<QueueEntry<Item>>[] | undefined
}

/**
 * The queue policy for all work that waits for CPU time.
 *
 * Items are served in order until the queue is overloaded. Then the newest go first, because the
 * oldest may be about to time out (Maurer, "Fail at Scale", 2015).
 *
 *     a: ▢▢▢▢▢▢      Keys, such as client addresses, take turns. If items have two kinds of key,
 *     b: ▢           the kinds take turns too. An item is then served soon if either of its keys
 *     c: ▢▢          is quiet.
 *
 * The queue refuses nothing. Its owner limits its length and the wait.
 */
export class OverloadQueue<Item> {
  private readonly all = new LinkedList<QueueEntry<Item>>()
  /** The same entries, in a queue for each kind of key. */
  private readonly queues: FairQueue<QueueEntry<Item>>[] = []
  /** How long the last client that gave up had waited. */
  private gaveUpAfterMs = 0
  private turn = 0

  get size(): number {
    return this.all.size
  }

  get oldest(): QueueEntry<Item> | undefined {
    return this.all.first?.value
  }

  /** Returns how long the oldest item has waited. */
  getWaitMs(nowMs: number): number {
    return nowMs - (this.oldest?.addedAtMs ?? nowMs)
  }

  /** If each key has its share of `size` items, returns the oldest item with the first key. */
  peekIfFull(keys: readonly string[], size: number): Item | undefined {
    const isFull = keys.every((key, i) => this.queues[i]?.hasShare(key, size))
    return isFull ? this.queues[0]?.peek(keys[0] as string)?.item : undefined
  }

  /** All items must have the same number of keys. Without keys, the queue is strictly FIFO. */
  add(item: Item, keys: readonly string[], nowMs: number): QueueEntry<Item> {
    if (this.size === 0) this.gaveUpAfterMs = 0
    // During overload a new lane goes first, or thousands of keys would make the queue FIFO.
    const isUrgent = this.getWaitMs(nowMs) >= OVERLOAD_WAIT_MS
    const entry: QueueEntry<Item> = { item, addedAtMs: nowMs, node: undefined, tickets: undefined }
    entry.node = this.all.push(entry)
    entry.tickets = keys.map((key, i) =>
      (this.queues[i] ??= new FairQueue()).add(key, entry, isUrgent),
    )
    return entry
  }

  take(nowMs: number): Item | undefined {
    const { queues } = this
    const waitMs = this.getWaitMs(nowMs)
    const turn = this.turn++
    // The turn would be wasted on a client that is about to give up like the last one.
    const isOldestTurn = turn % OLDEST_TURN === 0 && waitMs >= this.gaveUpAfterMs + OVERLOAD_WAIT_MS
    const end = waitMs >= OVERLOAD_WAIT_MS ? 'last' : 'first'
    const entry =
      isOldestTurn || queues.length === 0 ? this.oldest : queues[turn % queues.length]?.next(end)
    if (entry !== undefined) this.remove(entry)
    return entry?.item
  }

  /** Removes an item whose client gave up. Returns whether its wait amounts to overload. */
  abandon(entry: QueueEntry<Item>, nowMs: number): boolean {
    this.remove(entry)
    if (nowMs - entry.addedAtMs < OVERLOAD_WAIT_MS) return false
    this.gaveUpAfterMs = nowMs - entry.addedAtMs
    return true
  }

  /** Removes an item, if it is still queued. */
  remove(entry: QueueEntry<Item>): void {
    if (entry.node !== undefined) this.all.remove(entry.node)
    entry.tickets?.forEach((ticket, i) => this.queues[i]?.remove(ticket))
    entry.node = entry.tickets = undefined
  }
}
