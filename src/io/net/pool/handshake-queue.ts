import { FairQueue } from '#std/fair-queue.ts'

/** Starts a dial, which calls `release` when its handshake succeeds, fails or is cancelled. */
export type StartDial = (release: () => void) => void

/**
 * Maximum concurrent TLS handshakes. The limit is low because handshakes are CPU-intensive and may
 * all run in the same event-loop iteration.
 */
export const CONCURRENT_HANDSHAKES_MAX = 2

/**
 * How long a dial may occupy a handshake slot. With this timeout, a distant or unresponsive service
 * still gets 200 dials per second, about what one core can complete.
 */
export const SLOT_TIMEOUT_MS = 10

/**
 * Limits concurrent TLS handshakes with one service. Each costs milliseconds of CPU, so a thousand
 * at once would block the event loop for seconds. Clients are served round-robin, so one client's
 * burst delays only its own requests. Every second slot goes to the client with the shortest queue,
 * because with round-robin alone, a burst from many addresses would starve a quiet client.
 *
 *     a: ▢▢▢▢▢▢ ─┐
 *     b: ▢ ──────┴─ round-robin ─▶ [ ▣ ▣ ] ── released or timed out ─▶ the slot is free
 */
export class HandshakeQueue {
  /**
   * The dials waiting for a handshake slot. Each belongs to a request, so the request limits bound
   * this queue.
   */
  private readonly dialQueue = new FairQueue<StartDial>()
  private prefersShortestQueue = false
  /** The number of free handshake slots. Always 0 while dials are queued. */
  private freeSlots = CONCURRENT_HANDSHAKES_MAX

  /** Whether a new dial would have to wait. */
  get isFull(): boolean {
    return this.freeSlots === 0
  }

  /**
   * Starts or queues a dial, so `start` may be called synchronously. Returns a function that
   * removes the dial from the queue.
   */
  add(client: string, start: StartDial): () => void {
    const ticket = this.isFull ? this.dialQueue.add(client, start) : undefined
    if (ticket === undefined) {
      this.freeSlots -= 1
      this.run(start)
    }
    return () => this.dialQueue.remove(ticket)
  }

  private run(start: StartDial): void {
    let isReleased = false
    const release = (): void => {
      if (isReleased) return
      isReleased = true
      clearTimeout(timer)
      // Reassign the slot asynchronously. Otherwise, when a client cancels all its requests, each
      // cancellation would start the next dial.
      setImmediate(() => this.reassignSlot())
    }
    const timer = setTimeout(release, SLOT_TIMEOUT_MS)
    start(release)
  }

  private reassignSlot(): void {
    if (this.dialQueue.size > 0) this.prefersShortestQueue = !this.prefersShortestQueue
    const nextDial = this.prefersShortestQueue
      ? this.dialQueue.nextFromShortest()
      : this.dialQueue.next()
    if (nextDial === undefined) this.freeSlots += 1
    else this.run(nextDial)
  }
}
