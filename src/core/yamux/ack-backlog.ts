/** A stream that is waiting to send its SYN. */
export interface StreamOpener {
  /** Called when the SYN backlog has a free slot. The stream should claim the slot immediately. */
  openNow(): void
}

/**
 * Limits the number of unacknowledged SYNs, because Go peers reset streams beyond their accept
 * backlog. Streams without a slot wait in FIFO order.
 *
 *     acquireSlot ──▶ [slot][slot] … slotsMax      release ──▶ a slot is free
 *       └─ none free ─▶ waiting: [ opener ][ opener ] ── openNow ──▶ acquireSlot
 */
export class AckBacklog {
  private readonly slotsMax: number
  private readonly waitingOpeners = new Set<StreamOpener>()
  private usedSlots = 0

  constructor(slotsMax: number) {
    this.slotsMax = slotsMax
  }

  /** Takes a slot. If none is free, queues `opener` and returns false. */
  acquireSlot(opener: StreamOpener): boolean {
    if (this.usedSlots < this.slotsMax) {
      this.usedSlots += 1
      return true
    }
    this.waitingOpeners.add(opener)
    return false
  }

  release(): void {
    this.usedSlots -= 1
    for (const opener of this.waitingOpeners) {
      if (this.usedSlots >= this.slotsMax) return
      this.waitingOpeners.delete(opener)
      opener.openNow()
    }
  }

  /** Removes `opener` from the queue. */
  remove(opener: StreamOpener): void {
    this.waitingOpeners.delete(opener)
  }

  has(opener: StreamOpener): boolean {
    return this.waitingOpeners.has(opener)
  }
}
