import type { InFlightLimit } from './flight-limit.ts'

/** A stream that is waiting to send. */
export interface Sender {
  /** Sends one frame, and rejoins the queue if there is more to send. */
  sendNextFrame(): void
  /** Called when the connection has made no progress for too long. */
  onStalled(): void
}

/**
 * Shares the link fairly among waiting streams: round robin, one frame each.
 *
 *              ┌──────── more to send: to the back ───────┐
 *              ▼                                          │
 *     enqueue ─▶ [ stream ][ stream ] ─ front ─▶ sendNextFrame ─▶ link
 *                                                   until it is full
 *
 * The link is full when the in-flight limit is reached or the transport accepts no more. If the
 * link is free and no other stream is waiting, a stream may send immediately.
 */
export class SendScheduler {
  readonly inFlightLimit: InFlightLimit
  private readonly queue = new Set<Sender>()
  private readonly stallTimeoutMs: number
  private isTransportCongested = false
  private isRunning = false
  /** When the congested transport last accepted bytes. */
  private lastProgressAtMs = 0

  constructor(inFlightLimit: InFlightLimit, stallTimeoutMs: number) {
    this.inFlightLimit = inFlightLimit
    this.stallTimeoutMs = stallTimeoutMs
  }

  /** Whether the transport is full. */
  get isCongested(): boolean {
    return this.isTransportCongested
  }

  /** True if the transport is full or the in-flight limit is reached. */
  get isFull(): boolean {
    return this.isTransportCongested || this.inFlightLimit.isReached
  }

  /** True if a stream must queue, because the link is full or other streams are waiting. */
  get isBusy(): boolean {
    return this.isFull || this.queue.size > 0
  }

  has(sender: Sender): boolean {
    return this.queue.has(sender)
  }

  enqueue(sender: Sender): void {
    this.queue.add(sender)
  }

  dequeue(sender: Sender): void {
    this.queue.delete(sender)
  }

  /**
   * Sets whether the transport is congested. Calling it with `true` again reports that the
   * transport has made progress, which restarts the stall timeout.
   */
  setCongested(isCongested: boolean, nowMs: number): void {
    this.isTransportCongested = isCongested
    this.lastProgressAtMs = nowMs
    if (!isCongested) this.run()
  }

  /**
   * Calls `onStalled` on every queued stream if the connection has made no progress within the
   * stall timeout.
   */
  tick(nowMs: number): void {
    const { isTransportCongested: isCongested, inFlightLimit } = this
    const sinceMs = isCongested ? this.lastProgressAtMs : inFlightLimit.pings.awaitedSinceMs
    if (!this.isFull || nowMs - sinceMs < this.stallTimeoutMs) return
    for (const sender of this.queue) sender.onStalled()
  }

  /** Serves the waiting streams until the link is full. */
  run(): void {
    if (this.isRunning) return
    this.isRunning = true
    // Iterating a Set also visits members that are added during the loop.
    for (const sender of this.queue) {
      if (this.isFull) break
      this.queue.delete(sender)
      sender.sendNextFrame()
    }
    this.isRunning = false
  }
}
