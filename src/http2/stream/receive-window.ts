import { windowGrowth } from '../../std/window-growth.ts'
import type { ConnectionConfig } from '../config.ts'

/** What a receive window needs from its connection for auto-tuning. */
export interface WindowHost {
  readonly config: ConnectionConfig
  /** The connection's RTT, or 0 while it is unknown. */
  readonly rttMs: number
  clockMs(): number
  /**
   * Reserves memory for growth beyond the initial window, or releases it if `byteCount` is
   * negative. Returns false if none is available.
   */
  growWindow(byteCount: number): boolean
}

/**
 * A stream's flow-control receive window (RFC 9113 §6.9). It is auto-tuned with the same algorithm
 * as tunnel windows.
 *
 *     ├─────────────────────── sizeBytes ───────────────────────┤
 *     │ availableBytes      │ buffered           │ pendingCredit │
 *              ▲ take ─────────▶ consume ───────────▶ │
 *              ╰──── WINDOW_UPDATE, once pendingCredit ≥ sizeBytes / 2
 */
export class ReceiveWindow {
  private readonly host: WindowHost
  private sizeBytes: number
  private availableBytes: number
  private pendingCredit = 0
  /** Bytes consumed in the current throughput sample, which started at `sampleStartMs`. */
  private sampleBytes = 0
  private sampleStartMs: number | undefined

  constructor(host: WindowHost) {
    this.host = host
    this.sizeBytes = host.config.windowBytes
    this.availableBytes = this.sizeBytes
  }

  /** Deducts a frame's bytes from the window. Returns false if they exceed it. */
  take(byteCount: number): boolean {
    this.availableBytes -= byteCount
    return this.availableBytes >= 0
  }

  /**
   * Records that bytes were consumed. Returns the WINDOW_UPDATE increment to send, or 0 if none is
   * due.
   */
  consume(byteCount: number): number {
    this.pendingCredit += byteCount
    if (this.pendingCredit * 2 < this.sizeBytes) return 0
    const growth = this.computeGrowth(this.pendingCredit)
    const credit = this.pendingCredit + growth
    this.sizeBytes += growth
    this.availableBytes += credit
    this.pendingCredit = 0
    return credit
  }

  /** Releases the window's extra memory to the connection. Call when no more data can arrive. */
  release(): void {
    const { windowBytes } = this.host.config
    if (this.sizeBytes > windowBytes) this.host.growWindow(windowBytes - this.sizeBytes)
    this.sizeBytes = windowBytes
  }

  /**
   * Returns how much to grow or shrink the window. Throughput is sampled over a full window, so
   * that a bursty reader's pauses are included.
   */
  private computeGrowth(consumedBytes: number): number {
    const { host, sizeBytes, sampleStartMs } = this
    const { windowBytes: bytesMin, windowBytesMax: bytesMax } = host.config
    this.sampleBytes += consumedBytes
    if (sampleStartMs !== undefined && this.sampleBytes < sizeBytes) return 0
    const nowMs = host.clockMs()
    const bytesPerMs = this.sampleBytes / Math.max(1, nowMs - (sampleStartMs ?? -Infinity))
    this.sampleBytes = 0
    this.sampleStartMs = nowMs
    const growth = windowGrowth({ sizeBytes, bytesMin, bytesMax, bytesPerMs, rttMs: host.rttMs })
    return growth !== 0 && host.growWindow(growth) ? growth : 0
  }
}
