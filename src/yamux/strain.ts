/** So many signs within a second show strain. */
export const SIGNS_PER_SECOND = 50

/** Strain fades over this time, so that the sessions do not all ping at once when it ends. */
export const FADE_MS = 30_000

/**
 * Whether the sessions of a process, or their peers, seem to be short of processor time: many
 * tunnels open at once, many pings wait for a response, or ticks are late. Keep-alive is slower
 * then. It would take the time that is lacking, and each tunnel that it ends is one more dial.
 *
 *     level  1 ┤   ┌────────╮
 *              │   │ signs   ╲ FADE_MS
 *            0 ┴───┘          ╰──────
 */
export class Strain {
  private notedMs = Number.NEGATIVE_INFINITY
  private secondMs = Number.NEGATIVE_INFINITY
  private signs = 0

  /** A tunnel has opened, a ping has had no response for a tick, or a tick was late. */
  sign(nowMs: number): void {
    if (nowMs - this.secondMs >= 1_000) {
      this.secondMs = nowMs
      this.signs = 0
    }
    this.signs += 1
    if (this.signs >= SIGNS_PER_SECOND) this.note(nowMs)
  }

  /** There is strain for certain. */
  note(nowMs: number): void {
    this.notedMs = nowMs
  }

  /** From 0, without strain, to 1. */
  level(nowMs: number): number {
    return Math.min(1, Math.max(0, 1 - (nowMs - this.notedMs) / FADE_MS))
  }
}
