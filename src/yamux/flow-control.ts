import { assert } from '../std/assert.ts'
import { windowGrowth } from '../std/window-growth.ts'
import { INITIAL_WINDOW_BYTES, UINT32_MAX } from './frame.ts'

/**
 * The shortest round trip that the window of a long stream is sized for. Credit waits for a turn of
 * the event loop at each end, which the measured round trip of a near link leaves out. A smaller
 * window wakes both ends more often, and the transfer costs more CPU.
 */
const LONG_STREAM_RTT_MS_MIN = 16

/**
 * A stream is long once so many of its bytes were consumed. Before that, its speed may be that of
 * the kernel's buffers, which take megabytes at once even for a client that reads nothing.
 */
export const LONG_STREAM_BYTES = 64 * 1024 * 1024

/** The number of payload bytes that this side may still send on a stream. */
export class SendWindow {
  private left = INITIAL_WINDOW_BYTES

  get available(): number {
    return this.left
  }

  take(byteCount: number): void {
    assert(byteCount <= this.left, 'a sender keeps to its window')
    this.left -= byteCount
  }

  /** Adds credit of the peer. The sum is clamped, so that a peer cannot make it overflow. */
  grant(byteCount: number): void {
    this.left = Math.min(UINT32_MAX, this.left + byteCount)
  }
}

/** The services that a window needs from its session to fit its size. */
export interface WindowHost {
  /** The round trip time of the link; 0 while it is unknown. */
  readonly rttMs: number
  readonly windowBytesMax: number
  clockMs(): number
  /** Asks for memory beyond the initial window, or returns it if negative. False: there is none. */
  growWindow(byteCount: number): boolean
}

/**
 * The bytes that the peer may still send on a stream, and the credit that it gets next.
 *
 *     ├──────────────────────────── sizeBytes ────────────────────────────┤
 *     │ left: peer may send │ arriving │ held: not consumed    │ owed │
 *            │ reserve ───────▶ │ deliver ─▶ │ consume ────────▶ │
 *            ◀──────────────── window update, once owed ≥ sizeBytes / 2 ─┘
 *
 * Bytes move to the right only, and return by a window update. This limits the bytes of a stream
 * that this process holds. After each window's worth, the size follows the speed of the reader:
 * more credit makes it grow, and less makes it shrink.
 */
export class ReceiveWindow {
  private readonly host: WindowHost
  private sizeBytes = INITIAL_WINDOW_BYTES
  private left = INITIAL_WINDOW_BYTES
  private held = 0
  private owed = 0
  /** All consumed bytes that have returned to the peer as credit. */
  private creditedBytes = 0
  /** The bytes that were consumed since the window update at `timedFromMs`. */
  private timedBytes = 0
  private timedFromMs: number | undefined

  constructor(host: WindowHost) {
    this.host = host
  }

  /** The size beyond the initial one. */
  get grownBytes(): number {
    return this.sizeBytes - INITIAL_WINDOW_BYTES
  }

  /** The bytes that the peer may still send. */
  get leftBytes(): number {
    return this.left
  }

  /** Bytes that were delivered and not consumed. */
  get heldBytes(): number {
    return this.held
  }

  /** Reserves the bytes that a frame announces. Returns false if they exceed the window. */
  reserve(byteCount: number): boolean {
    if (byteCount > this.left) return false
    this.left -= byteCount
    return true
  }

  /** Records that reserved bytes were passed to the consumer. */
  deliver(byteCount: number): void {
    this.held += byteCount
  }

  /** Records that bytes were consumed. Returns the credit to send to the peer now, usually 0. */
  consume(byteCount: number): number {
    assert(byteCount <= this.held, 'only delivered bytes are consumed')
    this.held -= byteCount
    this.owed += byteCount
    if (this.owed * 2 < this.sizeBytes) return 0
    const growth = this.growthAfter(this.owed)
    const credit = this.owed + growth
    this.sizeBytes += growth
    this.left += credit
    this.owed = 0
    return credit
  }

  /** Times a whole window, so that the pause of a reader that takes bursts is always included. */
  private growthAfter(consumedBytes: number): number {
    const { host, sizeBytes, timedFromMs } = this
    this.creditedBytes += consumedBytes
    this.timedBytes += consumedBytes
    if (timedFromMs !== undefined && this.timedBytes < sizeBytes) return 0
    const nowMs = host.clockMs()
    const bytesPerMs = this.timedBytes / Math.max(1, nowMs - (timedFromMs ?? -Infinity))
    this.timedBytes = 0
    this.timedFromMs = nowMs
    const isLong = this.creditedBytes >= LONG_STREAM_BYTES
    const rttMs = Math.max(host.rttMs, isLong ? LONG_STREAM_RTT_MS_MIN : 0)
    const bytesMin = INITIAL_WINDOW_BYTES
    const bytesMax = host.windowBytesMax
    const growth = windowGrowth({ sizeBytes, bytesMin, bytesMax, bytesPerMs, rttMs })
    return growth !== 0 && host.growWindow(growth) ? growth : 0
  }
}
