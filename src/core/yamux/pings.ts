import { TypeAndFlags, UINT32_MAX } from './frame.ts'
import type { FrameWriter } from './frame.ts'

/**
 * This bit in a ping's value requests the peer's clock, which is returned in the pong's stream ID.
 * Other implementations number their pings from 0, and echo the value with stream ID 0.
 */
const CLOCK_REQUEST_BIT = 0x80_00_00_00

/**
 * Maximum number of unanswered pings to track. Later pings reuse the last value, so a peer that
 * never answers cannot exhaust memory.
 */
const TRACKED_PINGS_MAX = 32

/** The measurements from an answered ping. */
export interface RoundTrip<Note> {
  /** The caller's data that was stored with the ping. */
  readonly metadata: Note
  readonly rttMs: number
  /**
   * The one-way delay to the peer, plus an unknown clock offset. If the peer does not report its
   * clock, this is the RTT, which includes queues on the return path.
   */
  readonly delayMs: number
}

/** Sends and answers a session's pings, and tracks the RTT. */
export class PingTracker<Note> {
  /** The most recent RTT, or undefined before the first pong. */
  rttMs: number | undefined
  /** The exponentially weighted moving average of the RTT (RFC 6298 §2). */
  smoothedRttMs: number | undefined
  /** The minimum RTT since the link was last idle. */
  minRttMs = Infinity
  /**
   * Whether the last pong included the peer's timestamp. Peers that send timestamps also limit
   * their bytes in flight.
   */
  peerReportsClock = false
  /** When the last ping was sent. Initially the session's start time. */
  sentMs: number
  private readonly writer: FrameWriter
  private readonly startMs: number
  private readonly unansweredPings: { value: number; sentMs: number; metadata: Note }[] = []
  private value = CLOCK_REQUEST_BIT
  private lastPongAtMs = -Infinity

  constructor(writer: FrameWriter, nowMs: number) {
    this.writer = writer
    this.startMs = nowMs
    this.sentMs = nowMs
  }

  get unansweredCount(): number {
    return this.unansweredPings.length
  }

  get isFull(): boolean {
    return this.unansweredPings.length >= TRACKED_PINGS_MAX
  }

  /** When the current wait for a pong began, or Infinity if no ping is outstanding. */
  get awaitedSinceMs(): number {
    return Math.max(this.unansweredPings[0]?.sentMs ?? Infinity, this.lastPongAtMs)
  }

  send(metadata: Note, nowMs: number): void {
    this.sentMs = nowMs
    if (!this.isFull) {
      this.value = ((this.value + 1) | CLOCK_REQUEST_BIT) >>> 0
      this.unansweredPings.push({ value: this.value, sentMs: nowMs, metadata })
    }
    this.writer.appendControlFrame(TypeAndFlags.ping, 0, this.value)
  }

  /** Answers a ping from the peer. */
  sendPong(value: number, nowMs: number): void {
    const clockValue =
      value < CLOCK_REQUEST_BIT ? 0 : 1 + (Math.floor(nowMs - this.startMs) % UINT32_MAX)
    this.writer.appendControlFrame(TypeAndFlags.pong, clockValue, value)
  }

  /**
   * Resets the minimum RTT to the latest sample. Called after a ping on an idle link. That ping met
   * no queue, so any lower RTT seen earlier belongs to an old route.
   */
  resetMinRtt(): void {
    this.minRttMs = this.rttMs ?? Infinity
  }

  /**
   * Handles a pong and returns its measurements. All earlier pings are treated as answered too,
   * because Go peers may answer out of order.
   */
  onPong(value: number, peerClockMs: number, nowMs: number): RoundTrip<Note> | undefined {
    const index = this.unansweredPings.findIndex((ping) => ping.value === value)
    const ping = this.unansweredPings.splice(0, index + 1).at(-1)
    if (ping === undefined) return undefined
    const rttMs = Math.max(0, nowMs - ping.sentMs)
    const previousRttMs = this.smoothedRttMs ?? rttMs
    this.minRttMs = Math.min(this.minRttMs, rttMs)
    this.smoothedRttMs = previousRttMs + (rttMs - previousRttMs) / 8
    this.rttMs = rttMs
    this.lastPongAtMs = nowMs
    this.peerReportsClock = peerClockMs !== 0
    const delayMs = this.peerReportsClock ? peerClockMs - ping.sentMs : rttMs
    return { metadata: ping.metadata, rttMs, delayMs }
  }
}
