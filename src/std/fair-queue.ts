import { LinkedList, type ListNode } from './linked-list.ts'

/** An item's position in a FairQueue. */
export interface Ticket<Item> {
  readonly lane: ListNode<Lane<Item>>
  readonly node: ListNode<Item>
}

/** The items with one key, oldest first. */
interface Lane<Item> {
  readonly key: string
  readonly items: LinkedList<Item>
}

/**
 * A fair queue: one lane for each key, such as a client address, served round-robin.
 *
 *     a: ▢▢▢▢▢▢        next() takes one item from each lane in rotation.
 *     b: ▢             evictAbove() drops the newest item of the longest lane, so a client may use
 *     c: ▢▢            the whole capacity, but cannot keep other clients out.
 */
export class FairQueue<Item> {
  size = 0
  /** The non-empty lanes, in the order of their turns. */
  private readonly lanes = new LinkedList<Lane<Item>>()
  private readonly lanesByKey = new Map<string, ListNode<Lane<Item>>>()

  /** With `isUrgent`, a new lane gets the next turn instead of the last. */
  add(key: string, item: Item, isUrgent = false): Ticket<Item> {
    let lane = this.lanesByKey.get(key)
    if (lane === undefined) {
      lane = this.lanes[isUrgent ? 'unshift' : 'push']({ key, items: new LinkedList() })
      this.lanesByKey.set(key, lane)
    }
    this.size += 1
    return { lane, node: lane.value.items.push(item) }
  }

  /** Removes and returns an item if the queue is too long. In a tie, that is the `added` one. */
  evictAbove(sizeMax: number, added: Ticket<Item>): Item | undefined {
    if (this.size <= sizeMax) return undefined
    const lane = this.findLane(added.lane, 'longest')
    const node = lane.value.items.last as ListNode<Item>
    this.remove({ lane, node })
    return node.value
  }

  /** Returns the oldest item with this key, without removing it. */
  peek(key: string): Item | undefined {
    return this.lanesByKey.get(key)?.value.items.first?.value
  }

  /** Whether the key has at least an equal share of `size` items. A key without items never has. */
  hasShare(key: string, size: number): boolean {
    return (this.lanesByKey.get(key)?.value.items.size ?? 0) * this.lanes.size >= size
  }

  /** Removes and returns the first (oldest) or last item of the lane whose turn it is. */
  next(end: 'first' | 'last' = 'first'): Item | undefined {
    return this.lanes.first && this.take(this.lanes.first, end)
  }

  /** Removes and returns the oldest item of the shortest lane. */
  nextFromShortest(): Item | undefined {
    return this.lanes.first && this.take(this.findLane(this.lanes.first, 'shortest'), 'first')
  }

  /** Removes an item, if it is still queued. */
  remove(ticket: Ticket<Item> | undefined): void {
    if (ticket?.lane.value.items.remove(ticket.node) !== true) return
    const { lane } = ticket
    this.size -= 1
    if (lane.value.items.size > 0) return
    this.lanes.remove(lane)
    this.lanesByKey.delete(lane.value.key)
  }

  private take(lane: ListNode<Lane<Item>>, end: 'first' | 'last'): Item {
    const node = lane.value.items[end] as ListNode<Item>
    this.lanes.moveToEnd(lane)
    this.remove({ lane, node })
    return node.value
  }

  private findLane(
    preferred: ListNode<Lane<Item>>,
    kind: 'longest' | 'shortest',
  ): ListNode<Lane<Item>> {
    let best = preferred
    for (let lane = this.lanes.first; lane !== undefined; lane = lane.next) {
      const difference = lane.value.items.size - best.value.items.size
      if (kind === 'longest' ? difference > 0 : difference < 0) best = lane
    }
    return best
  }
}
