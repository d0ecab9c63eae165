/** The minimum capacity of a map that has grown. Capacities are powers of two. */
const CAPACITY_MIN = 64

/** An object with an immutable numeric ID. It can be in only one IdMap. */
export interface HasId<T> {
  readonly id: number
  /** Belongs to the map. */
  nextInBucket: T | undefined
}

/**
 * A chained hash map keyed by stream ID, for entries with high churn.
 *
 * Under churn, a `Map` rehashes every few insertions and leaves its old table, still holding its
 * entries, to the garbage collector. Each table points to its successor, so one table in the old
 * generation keeps all later entries alive until the next full GC. This map creates no such
 * garbage.
 */
export class IdMap<T extends HasId<T>> {
  size = 0
  private buckets: (T | undefined)[] = [undefined]

  get(id: number): T | undefined {
    let member = this.buckets[this.toIndex(id)]
    while (member !== undefined && member.id !== id) member = member.nextInBucket
    return member
  }

  /** Adds an entry. Its ID must not already be in the map. */
  add(member: T): void {
    if (++this.size > this.buckets.length)
      this.resize(Math.max(CAPACITY_MIN, 2 * this.buckets.length))
    this.insert(member)
  }

  /** Removes the entry with this ID. Returns false if there is none. */
  delete(id: number): boolean {
    const { buckets } = this
    let previous: T | undefined
    let member = buckets[this.toIndex(id)]
    for (; member !== undefined && member.id !== id; member = member.nextInBucket) previous = member
    if (member === undefined) return false
    if (previous === undefined) buckets[this.toIndex(id)] = member.nextInBucket
    else previous.nextInBucket = member.nextInBucket
    member.nextInBucket = undefined
    this.size -= 1
    if (buckets.length > Math.max(CAPACITY_MIN, 16 * this.size)) this.resize(buckets.length / 2)
    return true
  }

  /** Returns an unordered snapshot, so that the map may change while the caller iterates. */
  members(): T[] {
    const members: T[] = []
    for (const first of this.buckets)
      for (let member = first; member !== undefined; member = member.nextInBucket)
        members.push(member)
    return members
  }

  /** One side's stream IDs are all even or all odd, so the lowest bit is dropped. */
  private toIndex(id: number): number {
    return (id >>> 1) & (this.buckets.length - 1)
  }

  private insert(member: T): void {
    member.nextInBucket = this.buckets[this.toIndex(member.id)]
    this.buckets[this.toIndex(member.id)] = member
  }

  private resize(capacity: number): void {
    const members = this.members()
    this.buckets = Array.from({ length: capacity }, () => undefined)
    for (const member of members) this.insert(member)
  }
}
