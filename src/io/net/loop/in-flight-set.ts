import { SlotSet, type SlotSetMember } from './slot-set.ts'

/** An in-flight operation with a deadline, tracked by an InFlightSet. */
export interface WithDeadline extends SlotSetMember {
  /** The deadline as a `performance.now()` timestamp, or Infinity for none. */
  deadlineMs: number
  /** Called when the deadline passes, after `deadlineMs` has been reset to Infinity. */
  expired(): void
}

/** The sweep interval, which bounds how late an expired deadline is noticed. */
const SWEEP_INTERVAL_MS = 100

/**
 * A set of in-flight exchanges whose deadlines are checked ten times per second. This is cheaper
 * than one timer per request, which would almost never fire. The sweep timer does not keep the
 * process alive.
 */
export class InFlightSet<T extends WithDeadline> extends SlotSet<T> {
  private timer: NodeJS.Timeout | undefined

  override add(member: T): void {
    super.add(member)
    this.timer ??= setInterval(() => this.sweep(), SWEEP_INTERVAL_MS).unref()
  }

  private sweep(): void {
    if (this.slots.length === 0) {
      clearInterval(this.timer)
      this.timer = undefined
      return
    }
    const nowMs = performance.now()
    const expiredItems = this.slots.filter(({ deadlineMs }) => deadlineMs <= nowMs)
    for (const member of expiredItems) {
      member.deadlineMs = Number.POSITIVE_INFINITY
      member.expired()
    }
  }
}
