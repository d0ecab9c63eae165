import type { Strain } from './strain.ts'

/** What to do after a tick: nothing, send a ping, or treat the peer as unresponsive. */
export type Pulse = 'quiet' | 'ping' | 'dead'

/** Ticks come once a second. A much longer gap means that this process was suspended. */
const TICK_MS_MAX = 2_000

/**
 * While receiving data, send something at least this often, plus a tick. Below any peer's timeout.
 */
const RECEIPT_MS = 2_000

/** A gap this long between ticks means that this process's event loop is lagging. */
const LATE_TICK_MS = 1_300

/**
 * At full overload, the interval is multiplied by this factor and the timeout grows by this time.
 */
const STRAINED_INTERVALS = 3
const STRAINED_EXTRA_MS = 20_000

/**
 * Detects a dead peer by its silence. Any received byte counts as a sign of life, because a pong
 * may be queued behind a megabyte of data on a slow link. A busy session therefore sends no pings,
 * and an idle one needs none if a Go peer pings every 30 s.
 *
 *     alive ── intervalMs of silence ──▶ ping ── timeoutMs of silence ──▶ dead
 *       ▲                                 │
 *       └──────────── any byte ───────────┘
 *
 * If one side only sends, its pings queue behind its own data. So the receiving side also pings,
 * unless it has sent something else.
 */
export class KeepAlive {
  private readonly intervalMs: number
  private readonly timeoutMs: number
  private readonly strain: Strain | undefined
  /** When the last byte arrived from the peer. Initially the session's start time. */
  heardMs: number
  private tickedMs: number
  private spokeMs: number
  private hasNewPayload = false
  private isWaiting = false
  private isDead = false
  /** Time since the ping, excluding time during which this process was suspended. */
  private waitedMs = 0

  constructor(intervalMs: number, timeoutMs: number, nowMs: number, strain?: Strain) {
    this.strain = strain
    this.intervalMs = intervalMs
    this.timeoutMs = timeoutMs
    this.heardMs = nowMs
    this.tickedMs = nowMs
    this.spokeMs = nowMs
  }

  heard(nowMs: number): void {
    this.heardMs = nowMs
    this.isWaiting = false
    this.isDead = false
  }

  heardPayload(): void {
    this.hasNewPayload = true
  }

  /** Records that this side sent something at `atMs`. */
  spoke(atMs: number): void {
    this.spokeMs = Math.max(this.spokeMs, atMs)
  }

  tick(nowMs: number): Pulse {
    const owesReceipt = this.hasNewPayload && nowMs - this.spokeMs >= RECEIPT_MS
    this.hasNewPayload = false
    const elapsedMs = Math.min(nowMs - this.tickedMs, TICK_MS_MAX)
    this.tickedMs = nowMs
    // A dead session may linger for minutes, and must not signal overload all that time.
    if (this.isDead) return 'dead'
    if (this.isWaiting || elapsedMs >= LATE_TICK_MS) this.strain?.sign(nowMs)
    const strain = this.strain?.level(nowMs) ?? 0
    if (this.isWaiting) {
      this.waitedMs += elapsedMs
      this.isDead = this.waitedMs >= this.timeoutMs + strain * STRAINED_EXTRA_MS
      return this.isDead ? 'dead' : 'quiet'
    }
    const intervalMs = this.intervalMs * (1 + strain * (STRAINED_INTERVALS - 1))
    if (nowMs - this.heardMs < intervalMs) return owesReceipt ? 'ping' : 'quiet'
    this.isWaiting = true
    this.waitedMs = 0
    return 'ping'
  }
}
