import { INITIAL_WINDOW_BYTES } from './frame.ts'
import type { FrameWriter } from './frame.ts'
import { LinkDelays } from './link-delays.ts'
import type { Departure } from './link-delays.ts'
import { Pings } from './pings.ts'
import type { RoundTrip } from './pings.ts'

/** The limit of a new session: about the initial window of TCP (RFC 6928). */
export const INITIAL_FLIGHT_BYTES = 16 * 1024
const LIMIT_BYTES_MIN = 4 * 1024
const LIMIT_BYTES_MAX = 64 * 1024 * 1024

const MARKS_PER_LIMIT = 4

/** A frame takes an eighth of the limit, so that turns stay short on a slow link. */
const FRAMES_PER_LIMIT = 8
const FRAME_BYTES_MAX = 65_536

/** The queue that is aimed at lasts half a round trip, and at least this long. */
const TARGET_MS_MIN = 50

/**
 * The interval of marks on a link that is not full. Closer ones show that the limit is needlessly
 * small. Below a large limit they still come this often, in case the link has become slow.
 */
const MARK_INTERVAL_MS = 100

/** A token bucket for marks. With the exceptions of `markIfDue` they stay below 100 a second. */
const MARKS_PER_SECOND = 70
const MARKS_AT_ONCE = 12

/** The base is old when no delay has come near it for so long, and for so many round trips. */
const BASE_AGE_MS = 10_000
const BASE_AGE_ROUND_TRIPS = 32

/** A side that has received so much since its last ping may need larger windows. */
const UNMEASURED_BYTES_MAX = INITIAL_WINDOW_BYTES / 2

/** The state of the sender at a ping. */
interface Mark extends Departure {
  readonly flightBytes: number
  readonly limitBytes: number
  readonly receivedBytes: number
  readonly isDense: boolean
  /** The first such ping, the probe, meets no queue of this session. */
  readonly followsDrain: boolean
}

/** The services that the limit needs from its session. */
export interface FlightHost {
  readonly writer: FrameWriter
  /** The time of the last call from the session's host. */
  readonly nowMs: number
  clockMs(): number
}

/**
 * Keeps the bytes in flight of a session near the bandwidth-delay product of its link. Then the
 * link is full, and the queue in front of it, where a new request would wait, is short.
 *
 *       delivered           mark       mark       mark         sent
 *     ──────┼────────────────┼──────────┼──────────┼────────────┤
 *           ├────────────────── in flight ≤ limit ──────────────┤
 *
 * A mark is a ping after each quarter of the limit. Its pong shows what was delivered, and how
 * long it queued: its delay above the base, the lowest one seen. The limit becomes the bytes that
 * the link carries in a round trip with a queue of the target length, as in FAST TCP.
 *
 * A delay may have other causes: a longer route, traffic of others, losses, jitter, an older peer
 * that fills the way back. So when the base is old, or the limit has halved, the session drains and
 * measures anew. And the limit is never below what `LinkDelays` finds that such delays need.
 */
export class FlightLimit {
  readonly pings: Pings<Mark>
  sentBytes = 0
  deliveredBytes = 0
  /** The payload that has come from the peer. */
  receivedBytes = 0
  private readonly host: FlightHost
  private limitBytes: number
  /**
   * The most of the limit that was used since the base was measured. A limit that doubles for a
   * moment and falls back is no reason for a drain, which costs a round trip on a shared link.
   */
  private peakBytes = 0
  private markedBytes = 0
  private markedReceivedBytes = 0
  private readonly delays = new LinkDelays()
  private baseSeenMs = 0
  private readonly queuesMs: number[] = []
  private tokens = MARKS_AT_ONCE
  private tokensMs = 0
  /** `starting` lasts until the first queue; `probing` from the end of a drain until its pong. */
  private phase: 'starting' | 'steady' | 'draining' | 'probing' = 'starting'
  private drainsToBytes = 0
  /** Each pong lets one frame pass, so that sparse streams alone cannot starve the others. */
  private hasTurn = false

  /** With `Infinity` as the initial limit nothing is ever limited. */
  constructor(host: FlightHost, initialBytes: number) {
    this.host = host
    this.limitBytes = initialBytes
    this.pings = new Pings(host.writer, host.nowMs)
  }

  /** Whether streams have to wait for a pong. */
  get isReached(): boolean {
    if (this.phase === 'draining') return true
    return this.sentBytes - this.deliveredBytes >= this.limitBytes && !this.hasTurn
  }

  /** The largest payload of a frame. */
  get frameBytes(): number {
    return Math.min(FRAME_BYTES_MAX, Math.floor(this.limitBytes / FRAMES_PER_LIMIT))
  }

  /**
   * The round trip that a receive window has to cover; 0 before the first pong. Credit waits in the
   * queue of this side. The peer's queue does not count: a larger window would only lengthen it.
   * But a peer that limits its flight keeps that queue short, so a longer delay is the link's.
   */
  get creditRttMs(): number {
    const { rttMs = 0, minRttMs, peerTellsClock } = this.pings
    if (!peerTellsClock) return Math.min(rttMs, minRttMs)
    return Math.min(rttMs, Math.max(2 * minRttMs + this.delays.queueMs, rttMs - TARGET_MS_MIN))
  }

  /** Whether `creditRttMs` needs a ping, in case the round trip has changed during a transfer. */
  get isCreditRttOld(): boolean {
    const unmeasuredBytes = this.receivedBytes - this.markedReceivedBytes
    return this.pings.peerTellsClock && unmeasuredBytes >= UNMEASURED_BYTES_MAX
  }

  /** Counts a frame that was written. A sparse one did not wait for the limit. */
  sent(byteCount: number, isSparse: boolean): void {
    this.sentBytes += byteCount
    this.hasTurn &&= isSparse
    this.markIfDue()
  }

  /** Sends a ping, which marks the bytes before it. */
  mark(nowMs: number): void {
    const { sentBytes, receivedBytes, limitBytes, pings } = this
    const flightBytes = sentBytes - this.deliveredBytes
    const isQuarter = sentBytes - this.markedBytes >= limitBytes / MARKS_PER_LIMIT
    const isDense = isQuarter && nowMs - pings.sentMs < MARK_INTERVAL_MS
    if (!pings.isFull) this.markedBytes = sentBytes
    this.markedReceivedBytes = receivedBytes
    const followsDrain = this.phase === 'probing'
    const after = this.delays.latest
    pings.send(
      { sentBytes, after, flightBytes, limitBytes, receivedBytes, isDense, followsDrain },
      nowMs,
    )
  }

  /** A pong came. */
  answered(value: number, peerClockMs: number, nowMs: number): void {
    const roundTrip = this.pings.answered(value, peerClockMs, nowMs)
    if (roundTrip === undefined || this.limitBytes === Infinity) return
    const { sentBytes, flightBytes, receivedBytes } = roundTrip.note
    if (flightBytes === 0 && receivedBytes === this.receivedBytes) this.pings.wasIdle()
    this.deliveredBytes = sentBytes
    this.hasTurn = true
    this.adapt(roundTrip, nowMs)
    if (this.phase === 'draining' && this.deliveredBytes >= this.drainsToBytes) {
      this.phase = 'probing'
      this.mark(nowMs)
    } else if (this.phase === 'draining' && this.markedBytes < this.drainsToBytes) this.mark(nowMs)
    else this.markIfDue()
  }

  private adapt(roundTrip: RoundTrip<Mark>, nowMs: number): void {
    const { note: mark, rttMs } = roundTrip
    // The pong of the next ping may overtake that of the probe, and then stands for it.
    const endsDrain = this.phase === 'probing' && mark.followsDrain
    if (endsDrain) {
      this.phase = 'steady'
      this.peakBytes = 0
    }
    // The first delay has nothing to be compared with.
    const isFirst = this.delays.latest === undefined
    this.delays.measured(roundTrip, endsDrain || mark.flightBytes === 0, nowMs)
    const { queueMs, pathMs, packetMs } = this.delays
    const excessMs = (queueMs + this.standingQueueMs(queueMs)) / 2
    const targetMs = Math.max(TARGET_MS_MIN, (pathMs - packetMs) / 2)
    const isQueueShort = queueMs < targetMs / 4
    if (isQueueShort) this.baseSeenMs = nowMs
    else if (this.phase === 'starting') this.phase = 'steady'
    if (isFirst) return
    const growth = this.phase === 'starting' ? 3 : 2
    const aimedMs = rttMs - excessMs + targetMs
    this.resize(mark, isQueueShort ? growth : Math.min(growth, aimedMs / rttMs))
    const isOld = nowMs - this.baseSeenMs > Math.max(BASE_AGE_MS, BASE_AGE_ROUND_TRIPS * aimedMs)
    if (this.phase === 'steady' && (isOld || this.limitBytes <= this.peakBytes / 2)) {
      this.phase = 'draining'
      this.drainsToBytes = this.sentBytes
    }
  }

  /**
   * The shortest queue of the last round. When both directions are full, pongs come in bunches and
   * payload leaves in bursts, whose ends meet a queue although the link has been idle before them.
   */
  private standingQueueMs(queueMs: number): number {
    if (this.queuesMs.push(queueMs) > MARKS_PER_LIMIT) this.queuesMs.shift()
    return Math.min(...this.queuesMs)
  }

  /** Scales the bytes that were in flight at the mark. */
  private resize({ flightBytes, limitBytes, isDense }: Mark, gain: number): void {
    if (gain >= 1) {
      const usedBytes = isDense && gain >= 2 ? limitBytes : Math.min(flightBytes, limitBytes)
      this.limitBytes = Math.max(this.limitBytes, usedBytes * gain)
    } else {
      // Light traffic says little about the link, and a single stall must not undo everything.
      const floorBytes = flightBytes < limitBytes / 2 ? INITIAL_FLIGHT_BYTES : LIMIT_BYTES_MIN
      const wantedBytes = Math.max(floorBytes, flightBytes * Math.max(gain, 1 / 4))
      this.limitBytes = Math.min(this.limitBytes, wantedBytes)
    }
    this.limitBytes = Math.min(LIMIT_BYTES_MAX, Math.max(this.limitBytes, this.delays.neededBytes))
    this.peakBytes = Math.max(this.peakBytes, Math.min(flightBytes, limitBytes))
  }

  private markIfDue(): void {
    const { limitBytes, pings, host } = this
    const unmarkedBytes = this.sentBytes - this.markedBytes
    if (unmarkedBytes < limitBytes / MARKS_PER_LIMIT) {
      if (unmarkedBytes < INITIAL_FLIGHT_BYTES || host.nowMs - pings.sentMs < MARK_INTERVAL_MS)
        return
      if (limitBytes === Infinity) return
    }
    if (pings.isFull) return
    const nowMs = host.clockMs()
    const earned = ((nowMs - this.tokensMs) * MARKS_PER_SECOND) / 1_000
    this.tokens = Math.min(MARKS_AT_ONCE, this.tokens + Math.max(0, earned))
    this.tokensMs = nowMs
    // Streams that wait need a pong to go on. That one doubles the limit, so it happens rarely.
    const isNeeded = pings.unansweredCount === 0 && unmarkedBytes >= limitBytes
    if (this.tokens < 1 && !isNeeded) return
    this.tokens -= 1
    this.mark(nowMs)
  }
}
