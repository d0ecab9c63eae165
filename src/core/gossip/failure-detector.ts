import type { GossipConfig } from './config.ts'

/** The EWMA smoothing factor. The averages cover roughly the last 20 heartbeat intervals. */
const EWMA_ALPHA = 0.05
/** The timeout is the mean heartbeat interval plus this many mean deviations. */
const TIMEOUT_DEVIATIONS = 12

/**
 * An adaptive failure detector for one peer, based on the inter-arrival times of its heartbeats
 * (received directly or through other nodes).
 *
 *     │ │  │ │ │   │ │                  no heartbeats
 *     └─┴──┴─┴─┴───┴─┴────────────────────────────▶
 *      mean gap ± deviation     timeout = clamp(mean + 12 deviations, min, max)
 *
 * The timeout always stays within the configured minimum and maximum, however irregular the
 * heartbeats are.
 */
export class FailureDetector {
  private readonly config: GossipConfig
  private lastHeartbeatMs: number
  private meanGapMs: number
  private deviationMs = 0

  constructor(config: GossipConfig, nowMs: number) {
    this.config = config
    this.lastHeartbeatMs = nowMs
    this.meanGapMs = config.intervalMs
  }

  recordHeartbeat(nowMs: number): void {
    const gapMs = nowMs - this.lastHeartbeatMs
    this.deviationMs += EWMA_ALPHA * (Math.abs(gapMs - this.meanGapMs) - this.deviationMs)
    this.meanGapMs += EWMA_ALPHA * (gapMs - this.meanGapMs)
    this.lastHeartbeatMs = nowMs
  }

  sinceHeartbeatMs(nowMs: number): number {
    return nowMs - this.lastHeartbeatMs
  }

  /**
   * Returns how long the peer may go without a heartbeat before it is marked unreachable.
   * `timeoutMultiplier` is at least 1, and higher when the local node is overloaded.
   */
  getTimeoutMs(timeoutMultiplier: number): number {
    const { unreachableAfterMinMs, unreachableAfterMaxMs } = this.config
    const estimateMs = this.meanGapMs + TIMEOUT_DEVIATIONS * this.deviationMs
    return (
      timeoutMultiplier *
      Math.min(Math.max(estimateMs, unreachableAfterMinMs), unreachableAfterMaxMs)
    )
  }
}

/** A tick delayed by more than this many intervals indicates that the local node is overloaded. */
const LATE_TICK_INTERVALS = 2
const TIMEOUT_MULTIPLIER_MAX = 3

/**
 * Tracks how overloaded the local node is. Late ticks raise the multiplier applied to heartbeat
 * timeouts, and on-time ticks lower it. Without this, a CPU-starved node would process heartbeats
 * late and declare healthy peers unreachable.
 */
export class LocalHealth {
  private readonly lateThresholdMs: number
  private multiplier = 1

  constructor(intervalMs: number) {
    this.lateThresholdMs = LATE_TICK_INTERVALS * intervalMs
  }

  get timeoutMultiplier(): number {
    return this.multiplier
  }

  recordTick(latenessMs: number): void {
    const step = latenessMs > this.lateThresholdMs ? 0.5 : -0.02
    this.multiplier = Math.min(TIMEOUT_MULTIPLIER_MAX, Math.max(1, this.multiplier + step))
  }
}
