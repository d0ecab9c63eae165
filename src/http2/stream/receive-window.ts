import { windowGrowth } from '../../std/window-growth.ts'
import type { ConnectionConfig } from '../config.ts'

/** The services that a window needs from its connection to fit its size. */
export interface WindowHost {
  readonly config: ConnectionConfig
  /** The round trip time of the link; 0 while it is unknown. */
  readonly rttMs: number
  clockMs(): number
  /** Asks for memory beyond the first window, or returns it if negative. False: there is none. */
  growWindow(byteCount: number): boolean
}

/**
 * The bytes that the peer may still send on a stream (RFC 9113 §6.9). It grows and shrinks by the
 * rule of tunnels.
 *
 *     ├─────────────────────── sizeBytes ───────────────────────┤
 *     │ left: peer may send │ held: not consumed │ owed         │
 *              ▲ take ─────────▶ consume ───────────▶ │
 *              ╰──── WINDOW_UPDATE, once owed ≥ sizeBytes / 2
 */
export class ReceiveWindow {
  private readonly host: WindowHost
  private sizeBytes: number
  private left: number
  private owed = 0
  /** The bytes that were consumed since the update at `timedFromMs`. */
  private timedBytes = 0
  private timedFromMs: number | undefined

  constructor(host: WindowHost) {
    this.host = host
    this.sizeBytes = host.config.windowBytes
    this.left = this.sizeBytes
  }

  /** Counts the bytes of a frame. Returns false if they exceed the window. */
  take(byteCount: number): boolean {
    this.left -= byteCount
    return this.left >= 0
  }

  /** Records that bytes were consumed. Returns the credit to send now, usually 0. */
  consume(byteCount: number): number {
    this.owed += byteCount
    if (this.owed * 2 < this.sizeBytes) return 0
    const growth = this.growthAfter(this.owed)
    const credit = this.owed + growth
    this.sizeBytes += growth
    this.left += credit
    this.owed = 0
    return credit
  }

  /** Returns the growth to the connection, when no more bytes can arrive. */
  release(): void {
    const { windowBytes } = this.host.config
    if (this.sizeBytes > windowBytes) this.host.growWindow(windowBytes - this.sizeBytes)
    this.sizeBytes = windowBytes
  }

  /** Times a whole window, so that the pause of a reader that takes bursts is always included. */
  private growthAfter(consumedBytes: number): number {
    const { host, sizeBytes, timedFromMs } = this
    const { windowBytes: bytesMin, windowBytesMax: bytesMax } = host.config
    this.timedBytes += consumedBytes
    if (timedFromMs !== undefined && this.timedBytes < sizeBytes) return 0
    const nowMs = host.clockMs()
    const bytesPerMs = this.timedBytes / Math.max(1, nowMs - (timedFromMs ?? -Infinity))
    this.timedBytes = 0
    this.timedFromMs = nowMs
    const growth = windowGrowth({ sizeBytes, bytesMin, bytesMax, bytesPerMs, rttMs: host.rttMs })
    return growth !== 0 && host.growWindow(growth) ? growth : 0
  }
}
