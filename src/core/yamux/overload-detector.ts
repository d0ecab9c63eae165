/**
 * Number of overload signals (see `recordSignal`) per second at which the process counts as
 * overloaded.
 */
export const OVERLOAD_SIGNALS_PER_SECOND = 50

/** Overload decays over this time, so that the sessions do not all ping at once when it ends. */
export const DECAY_MS = 30_000

/**
 * Detects when this process or its peers appear to be short of CPU: many tunnels open at once, many
 * pings go unanswered, or ticks are late. Keep-alive intervals and timeouts are then extended,
 * because pings use scarce CPU and every tunnel that times out causes a reconnect.
 *
 *     level  1 ┤   ┌────────╮
 *              │   │ signals ╲ DECAY_MS
 *            0 ┴───┘          ╰──────
 */
export class OverloadDetector {
  private lastOverloadAtMs = Number.NEGATIVE_INFINITY
  private windowStartMs = Number.NEGATIVE_INFINITY
  private signalCount = 0

  /** Records a signal: a tunnel opened, a ping went unanswered for a tick, or a tick was late. */
  recordSignal(nowMs: number): void {
    if (nowMs - this.windowStartMs >= 1_000) {
      this.windowStartMs = nowMs
      this.signalCount = 0
    }
    this.signalCount += 1
    if (this.signalCount >= OVERLOAD_SIGNALS_PER_SECOND) this.markOverloaded(nowMs)
  }

  /** Sets the overload level to its maximum, regardless of the signal count. */
  markOverloaded(nowMs: number): void {
    this.lastOverloadAtMs = nowMs
  }

  /** Returns the overload level, from 0 (none) to 1 (full). */
  level(nowMs: number): number {
    return Math.min(1, Math.max(0, 1 - (nowMs - this.lastOverloadAtMs) / DECAY_MS))
  }
}
