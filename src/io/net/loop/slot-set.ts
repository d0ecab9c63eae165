/** An object that can be stored in a SlotSet. */
export interface SlotSetMember {
  /** The object's index in the set's array. Only the set may write it. */
  slot: number
}

/**
 * An unordered set for members that are added and removed on every request:
 *
 *     slots   [ a ][ b ][ c ][ d ]     remove(b):  [ a ][ d ][ c ]
 *
 * A `Set` would create garbage each time it rehashes. This one uses swap-remove on an array.
 */
export class SlotSet<T extends SlotSetMember> {
  protected readonly slots: T[] = []

  get size(): number {
    return this.slots.length
  }

  /** Adds a member, which must not already be in the set. */
  add(member: T): void {
    member.slot = this.slots.length
    this.slots.push(member)
  }

  /** Removes a member; does nothing when it is not in the set. */
  remove(member: T): void {
    if (this.slots[member.slot] !== member) return
    const lastItem = this.slots.pop() as T
    if (lastItem === member) return
    lastItem.slot = member.slot
    this.slots[lastItem.slot] = lastItem
  }

  /** Returns a snapshot, so that the set may change while the caller iterates. */
  toArray(): T[] {
    return [...this.slots]
  }
}
