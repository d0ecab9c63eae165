/** A member of an InFlightSet: an exchange with a deadline. */
export interface Timed {
  /** The member's index in the set; written by the set only. */
  slot: number
  /** The deadline, on the clock of `performance.now()`; Infinity for none. */
  dueMs: number
  /** The deadline has passed; `dueMs` was set to Infinity before the call. */
  expired(): void
}

/** How late a passed deadline may be noticed. */
const SWEEP_MS = 100

/**
 * The exchanges that are in flight, in no order:
 *
 *     slots   [ a ][ b ][ c ][ d ]     remove(b):  [ a ][ d ][ c ]
 *
 * A `Set` that changes with every request leaves its old tables to the garbage collector; here the
 * last member moves to the index of the removed one. All deadlines are checked together, ten times
 * a second: a timer per request would be created, sorted and cleared, nearly always without firing.
 * The timer does not keep the process alive.
 */
export class InFlightSet<T extends Timed> {
  private readonly slots: T[] = []
  private timer: NodeJS.Timeout | undefined

  get size(): number {
    return this.slots.length
  }

  /** Adds a member that is not in the set. */
  add(member: T): void {
    member.slot = this.slots.length
    this.slots.push(member)
    this.timer ??= setInterval(() => this.sweep(), SWEEP_MS).unref()
  }

  /** Removes a member; does nothing when it is not in the set. */
  remove(member: T): void {
    if (this.slots[member.slot] !== member) return
    const last = this.slots.pop() as T
    if (last === member) return
    last.slot = member.slot
    this.slots[last.slot] = last
  }

  /** A copy of the present members: the set may change while a caller iterates. */
  members(): T[] {
    return [...this.slots]
  }

  private sweep(): void {
    if (this.slots.length === 0) {
      clearInterval(this.timer)
      this.timer = undefined
      return
    }
    const nowMs = performance.now()
    const late = this.slots.filter(({ dueMs }) => dueMs <= nowMs)
    for (const member of late) {
      member.dueMs = Number.POSITIVE_INFINITY
      member.expired()
    }
  }
}
