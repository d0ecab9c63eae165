import type { Strain } from './strain.ts'

/** The action that a tick asks for: none, a ping, or to stop relying on the peer. */
export type Pulse = 'quiet' | 'ping' | 'dead'

/** Ticks come once a second. A much longer gap means that this process was suspended. */
const TICK_MS_MAX = 2_000

/** A side that receives payload is silent for no longer, plus a tick: less than any peer waits. */
const RECEIPT_MS = 2_000

/** A tick after so long shows that the event loop of this process is slow. */
const LATE_TICK_MS = 1_300

/** Under full strain the interval is longer by this factor, and the timeout by this time. */
const STRAINED_INTERVALS = 3
const STRAINED_EXTRA_MS = 20_000

/**
 * Detects a dead peer by its silence. Any byte counts, not only the response to a ping, which may
 * wait behind a megabyte of data on a slow line. So a busy session sends no pings, and the pings
 * that Go peers send every 30 s are enough for an idle one.
 *
 *     heard ── intervalMs of silence ──▶ ping ── timeoutMs of silence ──▶ dead
 *       ▲                                 │
 *       └──────────── any byte ───────────┘
 *
 * The ping of a side that only sends waits behind its own payload. Therefore the side that receives
 * the payload pings too, unless it has sent something else.
 */
export class KeepAlive {
  private readonly intervalMs: number
  private readonly timeoutMs: number
  private readonly strain: Strain | undefined
  /** When the last byte of the peer came; at first, when the session began. */
  heardMs: number
  private tickedMs: number
  private spokeMs: number
  private hasNewPayload = false
  private isWaiting = false
  private isDead = false
  /** The time since the ping, without time during which this process was suspended. */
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

  /** This side has sent something at that time. */
  spoke(atMs: number): void {
    this.spokeMs = Math.max(this.spokeMs, atMs)
  }

  tick(nowMs: number): Pulse {
    const owesReceipt = this.hasNewPayload && nowMs - this.spokeMs >= RECEIPT_MS
    this.hasNewPayload = false
    const elapsedMs = Math.min(nowMs - this.tickedMs, TICK_MS_MAX)
    this.tickedMs = nowMs
    // A session may outlast the verdict by minutes, and is no sign of strain for so long.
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
