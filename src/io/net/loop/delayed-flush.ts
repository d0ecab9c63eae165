import { SlotSet, type SlotSetMember } from './slot-set.ts'

/** An object with pending output that is not urgent. */
export interface DelayedFlushable extends SlotSetMember {
  flush(): void
}

const DELAY_MS = 5

/**
 * Flushes non-urgent output after a few milliseconds, unless the output was already sent along
 * with another write. All objects share one timer.
 */
export class DelayedFlusher {
  private readonly pendingFlushables = new SlotSet<DelayedFlushable>()
  private timer: NodeJS.Timeout | undefined
  private readonly flushAll = (): void => {
    for (const flushable of this.pendingFlushables.toArray()) {
      this.pendingFlushables.remove(flushable)
      flushable.flush()
    }
  }

  /**
   * Schedules a delayed flush of an object that is not pending yet. The timer restarts whenever the
   * pending set becomes non-empty. Under steady traffic, other writes keep emptying the set, so the
   * timer never fires.
   */
  add(flushable: DelayedFlushable): void {
    if (this.pendingFlushables.size === 0)
      this.timer = this.timer?.refresh() ?? setTimeout(this.flushAll, DELAY_MS)
    this.pendingFlushables.add(flushable)
  }

  /** Cancels the flush, because the output was sent along with another write. */
  delete(flushable: DelayedFlushable): void {
    this.pendingFlushables.remove(flushable)
  }
}
