import { LinkedList, type ListNode } from '#std/linked-list.ts'
import { OVERLOAD_WAIT_MS, OverloadQueue, type QueueEntry } from '#std/overload-queue.ts'

/** A stream that is waiting to send its SYN. */
export interface StreamOpener {
  readonly client: string
  /** Set by the backlog if the stream had to wait, until the peer acknowledges it. */
  backlogEntry: QueueEntry<StreamOpener> | undefined
  /** Set by the backlog while the SYN is unacknowledged. Holds the time when it was sent. */
  slot: ListNode<number> | undefined
  /** Called when the SYN backlog has a free slot. The stream should claim the slot immediately. */
  openNow(): void
}

/**
 * Limits the number of unacknowledged SYNs. Go peers reset streams beyond their accept backlog, and
 * an overloaded agent delays its ACKs. Excess work thus waits here, at no cost to the peer.
 *
 *     acquireSlot ──▶ [slot][slot] … slotsMax      release ──▶ a slot is free
 *       └─ none free ─▶ waiting: [ opener ][ opener ] ── openNow ──▶ acquireSlot
 */
export class AckBacklog {
  private readonly slotsMax: number
  private readonly link: { readonly nowMs: number; readonly minRttMs: number }
  private readonly slots = new LinkedList<number>()
  /** Most sessions never need one. */
  private queue: OverloadQueue<StreamOpener> | undefined
  /** How many SYNs make the peer busy. As in TCP slow start: 1 after a late ACK, plus 1 per ACK. */
  private window = Infinity
  private lastAckAtMs = -Infinity

  constructor(slotsMax: number, link: AckBacklog['link']) {
    this.slotsMax = slotsMax
    this.link = link
  }

  /** The number of streams that wait for a slot or for their ACK. */
  get size(): number {
    return this.slots.size + (this.queue?.size ?? 0)
  }

  /** Whether new streams should go to another peer, if there is one. */
  get isBusy(): boolean {
    return this.slots.size >= this.window || this.getWaitMs(this.link.nowMs) >= OVERLOAD_WAIT_MS
  }

  /** Returns the longest wait for a slot or for an ACK, less the round trip. */
  getWaitMs(nowMs: number): number {
    const ackWaitMs = nowMs - (this.slots.first?.value ?? nowMs)
    return Math.max(0, Math.max(ackWaitMs, this.queue?.getWaitMs(nowMs) ?? 0) - this.link.minRttMs)
  }

  /** Whether the stream has waited long, and for other streams rather than for a broken link. */
  isOverdue({ backlogEntry, slot }: StreamOpener): boolean {
    if (backlogEntry !== undefined) return this.isLate(backlogEntry.addedAtMs)
    return slot !== undefined && slot.value < this.lastAckAtMs && this.isLate(slot.value)
  }

  /** Takes a slot. If none is free, queues `opener` and returns false. */
  acquireSlot(opener: StreamOpener): boolean {
    if (this.slots.size < this.slotsMax) opener.slot ??= this.slots.push(this.link.nowMs)
    if (opener.slot !== undefined) return true
    this.queue ??= new OverloadQueue()
    opener.backlogEntry ??= this.queue.add(opener, [opener.client], this.link.nowMs)
    return false
  }

  release(opener: StreamOpener, event: 'acknowledged' | 'closed'): void {
    const { slots, queue, link } = this
    const { slot, backlogEntry } = opener
    opener.slot = opener.backlogEntry = undefined
    if (event === 'acknowledged') this.lastAckAtMs = link.nowMs
    else if (backlogEntry !== undefined) queue?.abandon(backlogEntry, link.nowMs - link.minRttMs)
    if (slot === undefined) return
    slots.remove(slot)
    this.window = this.isLate(slot.value) ? 1 : this.window + 1
    if (queue === undefined) return
    while (queue.size > 0 && slots.size < this.slotsMax)
      queue.take(link.nowMs - link.minRttMs)?.openNow()
  }

  private isLate(sinceMs: number): boolean {
    return this.link.nowMs - sinceMs >= OVERLOAD_WAIT_MS + this.link.minRttMs
  }
}
