/**
 * A gap of more than this many gossip intervals between two clock readings counts as a process
 * stall.
 */
const STALL_THRESHOLD_INTERVALS = 10

/**
 * A clock that advances only while this process is running. A node receives nothing while its event
 * loop is stalled or its machine is suspended, so missing heartbeats during that time say nothing
 * about its peers. A gap longer than `stallThresholdMs` counts as one interval, and a backward jump
 * as zero.
 *
 *     caller 0──100──200───────────(stalled)──────────9000──9100
 *     awake  0──100──200─────────────────────────────▶ 300───400
 *
 * A gap counts as one interval rather than zero so that time still advances on a node that stalls
 * constantly. This follows Lifeguard's local health awareness (Dadgar et al., 2017): a node
 * suspects itself before it suspects its peers.
 */
export class AwakeClock {
  private readonly stallThresholdMs: number
  private readonly intervalMs: number
  private lastNowMs: number
  private awakeMs = 0

  constructor(nowMs: number, intervalMs: number) {
    this.lastNowMs = nowMs
    this.intervalMs = intervalMs
    this.stallThresholdMs = STALL_THRESHOLD_INTERVALS * intervalMs
  }

  /** Milliseconds that the process has been running, excluding stalls. */
  get nowMs(): number {
    return this.awakeMs
  }

  /**
   * Advances the clock to the caller's time `nowMs`. Returns true if it detects a process stall or
   * a backward clock jump.
   */
  observe(nowMs: number): boolean {
    const gapMs = nowMs - this.lastNowMs
    this.lastNowMs = nowMs
    const isDiscontinuous = gapMs < 0 || gapMs > this.stallThresholdMs
    if (gapMs > 0) this.awakeMs += isDiscontinuous ? this.intervalMs : gapMs
    return isDiscontinuous
  }

  /** Converts a stall-adjusted time back to the caller's clock. */
  toCallerTime(nowMs: number): number {
    return this.lastNowMs + (nowMs - this.awakeMs)
  }
}
