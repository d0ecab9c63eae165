import { TypeAndFlags, UINT32_MAX } from './frame.ts'
import type { FrameWriter } from './frame.ts'

/**
 * This bit of a ping's value asks for the peer's clock, which comes back in the stream id of the
 * pong. Other implementations count their pings from 0, and echo the value with stream id 0.
 */
const ASKS_CLOCK = 0x80_00_00_00

/** Further pings repeat the last one, so that a peer that never answers fills no memory. */
const UNANSWERED_MAX = 32

/** A ping that was answered. */
export interface RoundTrip<Note> {
  /** The note that was kept with the ping. */
  readonly note: Note
  readonly rttMs: number
  /**
   * The time to the peer, plus an unknown constant. From a peer that tells no clock it is the
   * round trip, and so includes queues on the way back.
   */
  readonly delayMs: number
}

/** The pings of a session in both directions, and the round trip times that they show. */
export class Pings<Note> {
  /** The round trip time of the last ping; undefined before the first pong. */
  rttMs: number | undefined
  /** The round trip time over all pings, the last ones weighing most (RFC 6298 §2). */
  smoothedRttMs: number | undefined
  /** The lowest round trip time since the link was last idle. */
  minRttMs = Infinity
  /** Whether the last pong had a clock. Such a peer limits its own bytes in flight. */
  peerTellsClock = false
  /** When the last ping was sent; at first the start of the session. */
  sentMs: number
  private readonly writer: FrameWriter
  private readonly startMs: number
  private readonly unanswered: { value: number; sentMs: number; note: Note }[] = []
  private value = ASKS_CLOCK
  private answeredMs = -Infinity

  constructor(writer: FrameWriter, nowMs: number) {
    this.writer = writer
    this.startMs = nowMs
    this.sentMs = nowMs
  }

  get unansweredCount(): number {
    return this.unanswered.length
  }

  get isFull(): boolean {
    return this.unanswered.length >= UNANSWERED_MAX
  }

  /** Since when a pong is awaited and none has come; Infinity if none is awaited. */
  get awaitedSinceMs(): number {
    return Math.max(this.unanswered[0]?.sentMs ?? Infinity, this.answeredMs)
  }

  send(note: Note, nowMs: number): void {
    this.sentMs = nowMs
    if (!this.isFull) {
      this.value = ((this.value + 1) | ASKS_CLOCK) >>> 0
      this.unanswered.push({ value: this.value, sentMs: nowMs, note })
    }
    this.writer.control(TypeAndFlags.ping, 0, this.value)
  }

  /** Answers a ping of the peer. */
  answer(value: number, nowMs: number): void {
    const clock = value < ASKS_CLOCK ? 0 : 1 + (Math.floor(nowMs - this.startMs) % UINT32_MAX)
    this.writer.control(TypeAndFlags.pong, clock, value)
  }

  /** The last round trip met no payload in either direction: lower ones were of another route. */
  wasIdle(): void {
    this.minRttMs = this.rttMs ?? Infinity
  }

  /** A pong came. It answers earlier pings too: Go peers may answer out of order. */
  answered(value: number, peerClockMs: number, nowMs: number): RoundTrip<Note> | undefined {
    const index = this.unanswered.findIndex((ping) => ping.value === value)
    const ping = this.unanswered.splice(0, index + 1).at(-1)
    if (ping === undefined) return undefined
    const rttMs = Math.max(0, nowMs - ping.sentMs)
    const before = this.smoothedRttMs ?? rttMs
    this.minRttMs = Math.min(this.minRttMs, rttMs)
    this.smoothedRttMs = before + (rttMs - before) / 8
    this.rttMs = rttMs
    this.answeredMs = nowMs
    this.peerTellsClock = peerClockMs !== 0
    const delayMs = this.peerTellsClock ? peerClockMs - ping.sentMs : rttMs
    return { note: ping.note, rttMs, delayMs }
  }
}
