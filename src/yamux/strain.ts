/** This many signals within a second indicate overload. */
export const SIGNS_PER_SECOND = 50

/** Overload decays over this time, so that the sessions do not all ping at once when it ends. */
export const FADE_MS = 30_000

/**
 * Detects when this process or its peers appear to be short of CPU: many tunnels open at once, many
 * pings go unanswered, or ticks are late. Keep-alive then slows down, because it would use up
 * scarce CPU, and every tunnel that it closed would cause another dial.
 *
 *     level  1 ┤   ┌────────╮
 *              │   │ signals ╲ DECAY_MS
 *            0 ┴───┘          ╰──────
 */
export class Strain {
  private notedMs = Number.NEGATIVE_INFINITY
  private secondMs = Number.NEGATIVE_INFINITY
  private signs = 0

  /** Records a signal: a tunnel opened, a ping went unanswered for a tick, or a tick was late. */
  sign(nowMs: number): void {
    if (nowMs - this.secondMs >= 1_000) {
      this.secondMs = nowMs
      this.signs = 0
    }
    this.signs += 1
    if (this.signs >= SIGNS_PER_SECOND) this.note(nowMs)
  }

  /** Records a definite overload. */
  note(nowMs: number): void {
    this.notedMs = nowMs
  }

  /** Returns the overload level, from 0 (none) to 1 (full). */
  level(nowMs: number): number {
    return Math.min(1, Math.max(0, 1 - (nowMs - this.notedMs) / FADE_MS))
  }
}
