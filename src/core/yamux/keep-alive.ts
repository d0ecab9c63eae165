import type { OverloadDetector } from './overload-detector.ts'

/** What to do after a tick: nothing, send a ping, or treat the peer as unresponsive. */
export type KeepAliveAction = 'quiet' | 'ping' | 'dead'

/** Ticks come once a second. A much longer gap means that this process was suspended. */
const TICK_MS_MAX = 2_000

/**
 * Interval at which a side that only receives data sends a ping, to show that it is alive. The
 * interval is short enough that a ping sent one tick late still beats any peer's keep-alive
 * timeout.
 */
const RECEIVER_PING_INTERVAL_MS = 2_000

/** A gap this long between ticks means that this process's event loop is lagging. */
const LATE_TICK_MS = 1_300

/**
 * At the maximum overload level, the keep-alive interval is multiplied by OVERLOAD_INTERVAL_FACTOR
 * and the timeout is extended by OVERLOAD_EXTRA_TIMEOUT_MS.
 */
const OVERLOAD_INTERVAL_FACTOR = 3
const OVERLOAD_EXTRA_TIMEOUT_MS = 20_000

/** The minimum ping timeout of an idle session. A mobile radio can take seconds to wake up. */
export const IDLE_PING_TIMEOUT_MS = 10_000

/**
 * Detects a dead peer with keep-alive pings. Any received byte counts as a sign of life, because a
 * pong may be queued behind a megabyte of data on a slow link. A busy session therefore sends no
 * pings, and an idle one needs none if a Go peer pings every 30 s.
 *
 *     alive ─── idle for intervalMs ───▶ ping ─── idle for timeoutMs ───▶ dead
 *       ▲                                 │
 *       └──────────── any byte ───────────┘
 *
 * If one side only sends, its pings queue behind its own data. So the receiving side also pings,
 * unless it has sent something else.
 *
 * To save data, a session without streams can use a longer interval: see `slowDown` and `speedUp`.
 */
export class KeepAlive {
  private readonly intervalMs: number
  private readonly timeoutMs: number
  private readonly overloadDetector: OverloadDetector | undefined
  /** When the last byte arrived from the peer. Initially the session's start time. */
  lastReceivedMs: number
  private lastTickMs: number
  private lastSentAtMs: number
  private hasNewPayload = false
  private isAwaitingPong = false
  private isDead = false
  /** Time since the ping, excluding time during which this process was suspended. */
  private waitedMs = 0
  /** The longer interval that is currently in effect, or 0. */
  private idleIntervalMs = 0
  /** When the normal interval last took effect. Silence before that time does not count. */
  private fastSinceMs: number
  private hasPeerResponded = false

  constructor(
    intervalMs: number,
    timeoutMs: number,
    nowMs: number,
    overloadDetector?: OverloadDetector,
  ) {
    this.overloadDetector = overloadDetector
    this.intervalMs = intervalMs
    this.timeoutMs = timeoutMs
    this.lastReceivedMs = nowMs
    this.lastTickMs = nowMs
    this.lastSentAtMs = nowMs
    this.fastSinceMs = nowMs
  }

  /** True while the longer interval is in effect. */
  get isSlow(): boolean {
    return this.idleIntervalMs > 0
  }

  /**
   * Switches to a longer interval, unless the peer has been silent since `speedUp`. Otherwise
   * clients that give up quickly would hide a dead peer.
   */
  slowDown(idleIntervalMs: number): void {
    if (this.hasPeerResponded && !this.isAwaitingPong) this.idleIntervalMs = idleIntervalMs
  }

  /** Restores the normal interval and timeout, ignoring any silence before `sinceMs`. */
  speedUp(sinceMs: number): void {
    this.hasPeerResponded = false
    if (!this.isSlow) return
    this.idleIntervalMs = 0
    this.fastSinceMs = sinceMs
    this.isAwaitingPong = false
  }

  onReceived(nowMs: number): void {
    this.lastReceivedMs = nowMs
    this.isAwaitingPong = false
    this.isDead = false
    this.hasPeerResponded = true
  }

  onPayloadReceived(): void {
    this.hasNewPayload = true
  }

  /** Records that this side sent something at `atMs`. */
  onSent(atMs: number): void {
    this.lastSentAtMs = Math.max(this.lastSentAtMs, atMs)
  }

  tick(nowMs: number): KeepAliveAction {
    const isReceiverPingDue =
      this.hasNewPayload && nowMs - this.lastSentAtMs >= RECEIVER_PING_INTERVAL_MS
    this.hasNewPayload = false
    const elapsedMs = Math.min(nowMs - this.lastTickMs, TICK_MS_MAX)
    this.lastTickMs = nowMs
    // A dead session may linger for minutes, and must not signal overload all that time.
    if (this.isDead) return 'dead'
    if (this.isAwaitingPong || elapsedMs >= LATE_TICK_MS) this.overloadDetector?.recordSignal(nowMs)
    const overloadLevel = this.overloadDetector?.level(nowMs) ?? 0
    if (this.isAwaitingPong) {
      this.waitedMs += elapsedMs
      const timeoutMs = Math.max(this.timeoutMs, this.isSlow ? IDLE_PING_TIMEOUT_MS : 0)
      this.isDead = this.waitedMs >= timeoutMs + overloadLevel * OVERLOAD_EXTRA_TIMEOUT_MS
      return this.isDead ? 'dead' : 'quiet'
    }
    const intervalMs = this.intervalMs * (1 + overloadLevel * (OVERLOAD_INTERVAL_FACTOR - 1))
    const silentMs = nowMs - Math.max(this.lastReceivedMs, this.fastSinceMs)
    // Overload does not extend the idle interval, which must stay below a proxy's idle timeout.
    if (silentMs < Math.max(intervalMs, this.idleIntervalMs))
      return isReceiverPingDue ? 'ping' : 'quiet'
    this.isAwaitingPong = true
    this.waitedMs = 0
    return 'ping'
  }
}
