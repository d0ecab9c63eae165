import { FloodGuard } from '../yamux/flood-guard.ts'
import type { FloodKind } from '../yamux/flood-guard.ts'
import { WindowCounter } from '../std/window-counter.ts'

/**
 * Counts frames of a WebSocket that cost their sender almost nothing, per second. The clock is read
 * only when a limit is reached, not for every frame.
 */
export class CheapFrames {
  private readonly guard = new FloodGuard()
  private readonly now: () => number
  /** How often a limit was reached; the first time in a window renews the limits. */
  private readonly reached = new WindowCounter()

  /** `now` is a monotonic clock in milliseconds. */
  constructor(now: () => number = () => performance.now()) {
    this.now = now
    this.reached.add(now())
  }

  /** Counts one frame. Returns false if it exceeds the limit. */
  admits(kind: FloodKind): boolean {
    if (this.guard.admits(kind)) return true
    if (this.reached.add(this.now()) > 1) return false
    this.guard.tick()
    return this.guard.admits(kind)
  }
}
