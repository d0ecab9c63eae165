/** The minimum capacity of a non-empty map. Capacities are powers of two. */
const CAPACITY_MIN = 64

/** An object with an immutable numeric ID. */
export interface HasId {
  readonly id: number
}

/**
 * An open-addressing hash map keyed by ID, for entries with high churn:
 *
 *     slot:  0    1    2    3    4    5    6    7        home slot: (id >>> 1) mod capacity
 *           [16] [  ] [ 4] [ 6] [20] [  ] [  ] [14]      on collision: linear probing
 *                       ▲         ╰─ home slot 2, but 2 and 3 were occupied
 *
 * Under churn, a `Map` rehashes every few insertions and leaves its old table, still holding its
 * entries, to the garbage collector. Each table points to its successor, so one table in the old
 * generation keeps all later entries alive until the next full GC. This map creates no such
 * garbage. Its load factor is at most 0.5.
 */
export class IdMap<T extends HasId> {
  private slots: (T | undefined)[] = []
  private count = 0

  get size(): number {
    return this.count
  }

  get(id: number): T | undefined {
    if (this.count === 0) return undefined
    const { slots } = this
    const mask = slots.length - 1
    for (let at = (id >>> 1) & mask; ; at = (at + 1) & mask) {
      const member = slots[at]
      if (member === undefined || member.id === id) return member
    }
  }

  /** Adds an entry. Its ID must not already be in the map. */
  add(member: T): void {
    if (2 * (this.count + 1) > this.slots.length) {
      this.resize(Math.max(CAPACITY_MIN, 2 * this.slots.length))
    }
    this.count += 1
    insert(this.slots, member)
  }

  /** Removes the entry with this ID. Returns false if there is none. */
  delete(id: number): boolean {
    if (this.count === 0) return false
    const { slots } = this
    const mask = slots.length - 1
    let at = (id >>> 1) & mask
    for (let member = slots[at]; member?.id !== id; member = slots[at]) {
      if (member === undefined) return false
      at = (at + 1) & mask
    }
    this.count -= 1
    this.removeAt(at)
    if (slots.length > CAPACITY_MIN && 16 * this.count < slots.length) {
      this.resize(slots.length / 2)
    }
    return true
  }

  /** Returns an unordered snapshot, so that the map may change while the caller iterates. */
  members(): T[] {
    return this.slots.filter((member) => member !== undefined)
  }

  /** Empties a slot using backward-shift deletion. */
  private removeAt(index: number): void {
    const { slots } = this
    const mask = slots.length - 1
    let emptyIndex = index
    slots[emptyIndex] = undefined
    for (let at = (emptyIndex + 1) & mask; slots[at] !== undefined; at = (at + 1) & mask) {
      const member = slots[at] as T
      const homeSlot = (member.id >>> 1) & mask
      // Skip an entry whose home slot (where its lookup starts) lies after the gap. If it moved
      // into the gap, lookups would miss it.
      if (((at - homeSlot) & mask) < ((at - emptyIndex) & mask)) continue
      slots[emptyIndex] = member
      slots[at] = undefined
      emptyIndex = at
    }
  }

  private resize(capacity: number): void {
    const slots: (T | undefined)[] = Array.from({ length: capacity }, () => undefined)
    for (const member of this.slots) if (member !== undefined) insert(slots, member)
    this.slots = slots
  }
}

function insert<T extends HasId>(slots: (T | undefined)[], member: T): void {
  const mask = slots.length - 1
  let at = (member.id >>> 1) & mask
  while (slots[at] !== undefined) at = (at + 1) & mask
  slots[at] = member
}
