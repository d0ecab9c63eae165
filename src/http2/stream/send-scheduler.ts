import { DEFAULT_WINDOW_BYTES } from '../frame/settings.ts'

/** A stream that has bytes to send, and credit for some. */
export interface Sender {
  /** Sends one frame, and joins again if it can send more. */
  takeTurn(): void
}

/**
 * Shares the connection's window and the transport among streams: one frame each, in turn. A stream
 * without credit of its own is not in the line, so it holds up no other.
 */
export class SendScheduler {
  /** The bytes that all streams together may still send (RFC 9113 §6.9). */
  windowBytes = DEFAULT_WINDOW_BYTES
  /** Whether the transport is full. */
  isCongested = false
  /** The last time at which a frame of DATA left, or the full transport accepted bytes. */
  movedMs = Number.NEGATIVE_INFINITY
  private readonly line = new Set<Sender>()
  private isRunning = false

  /** Whether a stream must wait for its turn. */
  get isBusy(): boolean {
    return this.isFull || this.line.size > 0
  }

  private get isFull(): boolean {
    return this.isCongested || this.windowBytes === 0
  }

  join(sender: Sender): void {
    this.line.add(sender)
  }

  leave(sender: Sender): void {
    this.line.delete(sender)
  }

  /** Serves the line until the window or the transport is full. */
  run(): void {
    if (this.isRunning || this.line.size === 0) return
    this.isRunning = true
    // A loop over a Set includes members that are added meanwhile, at its end.
    for (const sender of this.line) {
      if (this.isFull) break
      this.line.delete(sender)
      sender.takeTurn()
    }
    this.isRunning = false
  }
}
