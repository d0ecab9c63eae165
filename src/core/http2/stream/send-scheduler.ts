import { DEFAULT_WINDOW_BYTES } from '../frame/settings.ts'

/** A stream that has queued data and an open send window. */
export interface Sender {
  /** Sends one frame. The stream re-enqueues itself if it can send more. */
  sendNextFrame(): void
}

/**
 * Schedules streams round-robin, one frame at a time, over the connection window and transport. A
 * stream whose own window is exhausted is not queued, so it does not block the others.
 */
export class SendScheduler {
  /** The remaining connection-level send window (RFC 9113 §6.9). */
  windowBytes = DEFAULT_WINDOW_BYTES
  /** Whether the transport is applying backpressure. */
  isCongested = false
  /** When a DATA frame was last sent, or the congested transport last accepted bytes. */
  lastProgressAtMs = Number.NEGATIVE_INFINITY
  private readonly queue = new Set<Sender>()
  private isRunning = false

  /** Whether a stream must queue instead of sending immediately. */
  get isBusy(): boolean {
    return this.isBlocked || this.queue.size > 0
  }

  private get isBlocked(): boolean {
    return this.isCongested || this.windowBytes === 0
  }

  enqueue(sender: Sender): void {
    this.queue.add(sender)
  }

  dequeue(sender: Sender): void {
    this.queue.delete(sender)
  }

  /** Serves the queue until the window is exhausted or the transport is congested. */
  run(): void {
    if (this.isRunning || this.queue.size === 0) return
    this.isRunning = true
    // Iterating over a Set also visits entries that are added during the loop.
    for (const sender of this.queue) {
      if (this.isBlocked) break
      this.queue.delete(sender)
      sender.sendNextFrame()
    }
    this.isRunning = false
  }
}
