/**
 * A fair queue: one FIFO queue per client, served round-robin.
 *
 *     a: ▢▢▢▢▢▢        next() takes one item from each client in rotation.
 *     b: ▢             add() at the size limit drops the newest item of the longest queue,
 *     c: ▢▢            which may be the item that is being added.
 *
 * A single client may use the whole capacity, but cannot keep other clients out.
 */
export class FairQueue<Item> {
  private readonly itemsMax: number
  /** Each client's items. The map's order is the round-robin order, and no queue is empty. */
  private readonly queues = new Map<string, Item[]>()
  private count = 0

  constructor(itemsMax: number) {
    this.itemsMax = itemsMax
  }

  get size(): number {
    return this.count
  }

  /** Adds an item. If the queue was full, returns the item that was dropped. */
  add(client: string, item: Item): Item | undefined {
    const queue = this.queues.get(client)
    let droppedItem: Item | undefined
    if (this.count >= this.itemsMax) {
      const longestQueue = this.findLongestQueue()
      if (longestQueue === undefined || longestQueue.length <= (queue?.length ?? 0) + 1) return item
      droppedItem = longestQueue.pop()
      this.count -= 1
    }
    if (queue === undefined) this.queues.set(client, [item])
    else queue.push(item)
    this.count += 1
    return droppedItem
  }

  /** Returns the client's oldest item without removing it. */
  peek(client: string): Item | undefined {
    return this.queues.get(client)?.[0]
  }

  /** Removes and returns the oldest item of the next client in round-robin order. */
  next(): Item | undefined {
    const [firstEntry] = this.queues
    return firstEntry && this.dequeue(...firstEntry)
  }

  /** Removes and returns the oldest item of the client with the shortest queue. */
  nextFromShortest(): Item | undefined {
    let shortestEntry: [string, Item[]] | undefined
    for (const entry of this.queues) {
      if (shortestEntry === undefined || entry[1].length < shortestEntry[1].length)
        shortestEntry = entry
    }
    return shortestEntry && this.dequeue(...shortestEntry)
  }

  /** Removes an item, if it is still queued. */
  remove(client: string, item: Item): void {
    const queue = this.queues.get(client)
    const index = queue?.indexOf(item) ?? -1
    if (queue === undefined || index < 0) return
    queue.splice(index, 1)
    this.count -= 1
    if (queue.length === 0) this.queues.delete(client)
  }

  /** Takes the client's oldest item, and moves the client to the end of the rotation. */
  private dequeue(client: string, queue: Item[]): Item | undefined {
    const item = queue.shift()
    this.count -= 1
    this.queues.delete(client)
    if (queue.length > 0) this.queues.set(client, queue)
    return item
  }

  private findLongestQueue(): Item[] | undefined {
    let longestQueue: Item[] | undefined
    for (const queue of this.queues.values()) {
      if (queue.length > (longestQueue?.length ?? 0)) longestQueue = queue
    }
    return longestQueue
  }
}
