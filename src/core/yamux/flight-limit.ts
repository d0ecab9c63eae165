import { INITIAL_WINDOW_BYTES } from './frame.ts'
import type { FrameWriter } from './frame.ts'
import { LinkDelays } from './link-delays.ts'
import type { MarkerDeparture } from './link-delays.ts'
import { PingTracker } from './pings.ts'
import type { RoundTrip } from './pings.ts'

/** A new session's in-flight limit: about TCP's initial congestion window (RFC 6928). */
export const INITIAL_IN_FLIGHT_BYTES = 16 * 1024
const LIMIT_BYTES_MIN = 4 * 1024
const LIMIT_BYTES_MAX = 64 * 1024 * 1024

const MARKERS_PER_LIMIT = 4

/**
 * Limits a frame to this fraction (1/8) of the in-flight limit, so that streams interleave finely
 * on a slow link.
 */
const FRAMES_PER_LIMIT = 8
const FRAME_BYTES_MAX = 65_536

/** The target queueing delay is half an RTT, but at least this long. */
const TARGET_DELAY_MS_MIN = 50

/**
 * Interval between markers (pings that measure delivery) on a link that is not saturated. A marker
 * is also sent after each quarter of the in-flight limit, so more frequent markers suggest that the
 * limit is too small. With a large limit, this interval ensures that a slowdown of the link is
 * still detected.
 */
const MARKER_INTERVAL_MS = 100

/**
 * Rate and burst size of the token bucket for marker pings. `sendMarkerIfDue` sometimes bypasses
 * the bucket, but the total stays below 100 pings per second.
 */
const MARKERS_PER_SECOND = 70
const MARKER_BURST = 12

/**
 * The base (minimum) delay is considered stale once no sample has come close to it for both this
 * duration and this many RTTs.
 */
const BASE_DELAY_AGE_MS = 10_000
const BASE_DELAY_AGE_ROUND_TRIPS = 32

/**
 * After receiving this many bytes since its last ping, the session measures the RTT again, because
 * its receive windows may need to grow.
 */
const UNMEASURED_BYTES_MAX = INITIAL_WINDOW_BYTES / 2

/**
 * A marker is a ping that measures delivery. This is a snapshot of the sender's state when it was
 * sent.
 */
interface Marker extends MarkerDeparture {
  readonly inFlightBytes: number
  readonly limitBytes: number
  readonly receivedBytes: number
  readonly isFrequent: boolean
  /**
   * True if the ping was sent after the send queue was drained. The first such ping measures the
   * base delay.
   */
  readonly followsDrain: boolean
}

/** What InFlightLimit needs from its session. */
export interface InFlightLimitOwner {
  readonly writer: FrameWriter
  /** The current time, as last passed in by the session's caller. */
  readonly nowMs: number
  clockMs(): number
}

/**
 * Congestion control for a session. Keeps the bytes in flight near the link's bandwidth-delay
 * product, so that the link stays saturated while the queue that a new request would wait in stays
 * short.
 *
 *       delivered          marker     marker     marker        sent
 *     ──────┼────────────────┼──────────┼──────────┼────────────┤
 *           ├────────────────── in flight ≤ limit ──────────────┤
 *
 * A marker is a ping sent after each quarter of the limit. Its pong shows how many bytes were
 * delivered, and their queueing delay: the delay above the base delay, which is the lowest seen. As
 * in FAST TCP, the limit is set to the bytes that the link carries in one RTT plus the target
 * queueing delay.
 *
 * Delay can have other causes: a longer route, cross traffic, packet loss, jitter, or an older peer
 * that saturates the return path. So when the base delay is stale or the limit has halved, the
 * session drains its queue and measures again. The limit also never drops below
 * `LinkDelays.neededBytes`, the estimated minimum that keeps the link busy despite those delays.
 */
export class InFlightLimit {
  readonly pings: PingTracker<Marker>
  sentBytes = 0
  deliveredBytes = 0
  /** Total payload bytes received from the peer. */
  receivedBytes = 0
  private readonly host: InFlightLimitOwner
  private limitBytes: number
  /**
   * Peak bytes in flight since the base delay was last measured. When the limit falls to half of
   * this peak, the session drains its queue to measure again, which costs an RTT. Tracking actual
   * bytes rather than the limit keeps a brief spike in the limit from causing a drain.
   */
  private peakBytes = 0
  private sentBytesAtMarker = 0
  private receivedBytesAtMarker = 0
  private readonly delays = new LinkDelays()
  private baseDelaySeenAtMs = 0
  private readonly recentQueueDelaysMs: number[] = []
  private markerTokens = MARKER_BURST
  private refilledAtMs = 0
  /**
   * The congestion control phase. `starting` is like TCP slow start, and lasts until a queue first
   * forms. `draining` empties the queue, and `probing` waits for the ping that then measures the
   * base delay.
   */
  private phase: 'starting' | 'steady' | 'draining' | 'probing' = 'starting'
  private drainTargetBytes = 0
  /**
   * True if one frame may exceed the in-flight limit. Set after each pong. Low-volume streams
   * bypass the limit and could otherwise use all of it, starving bulk streams.
   */
  private hasFrameCredit = false

  /** An initial limit of `Infinity` disables limiting. */
  constructor(host: InFlightLimitOwner, initialBytes: number) {
    this.host = host
    this.limitBytes = initialBytes
    this.pings = new PingTracker(host.writer, host.nowMs)
  }

  /** True if streams must wait for a pong before sending more. */
  get isReached(): boolean {
    if (this.phase === 'draining') return true
    return this.sentBytes - this.deliveredBytes >= this.limitBytes && !this.hasFrameCredit
  }

  /** The current maximum payload size of a frame. */
  get frameBytes(): number {
    return Math.min(FRAME_BYTES_MAX, Math.floor(this.limitBytes / FRAMES_PER_LIMIT))
  }

  /**
   * The RTT used to size receive windows, or 0 before the first pong.
   *
   * It includes this side's send queue, where window updates wait. It excludes the peer's send
   * queue, which a larger window would only lengthen. A peer that limits its bytes in flight keeps
   * that queue short, so any longer delay is attributed to the link.
   */
  get windowRttMs(): number {
    const { rttMs = 0, minRttMs, peerReportsClock } = this.pings
    if (!peerReportsClock) return Math.min(rttMs, minRttMs)
    return Math.min(
      rttMs,
      Math.max(2 * minRttMs + this.delays.queueDelayMs, rttMs - TARGET_DELAY_MS_MIN),
    )
  }

  /** True if enough data has arrived since the last ping that the RTT should be measured again. */
  get isWindowRttStale(): boolean {
    const unmeasuredBytes = this.receivedBytes - this.receivedBytesAtMarker
    return this.pings.peerReportsClock && unmeasuredBytes >= UNMEASURED_BYTES_MAX
  }

  /**
   * Records a written frame. `isSparse` is true if it came from a low-volume stream and bypassed
   * the in-flight limit.
   */
  onSent(byteCount: number, isSparse: boolean): void {
    this.sentBytes += byteCount
    this.hasFrameCredit &&= isSparse
    this.sendMarkerIfDue()
  }

  /** Sends a marker: a ping whose pong confirms delivery of all earlier bytes. */
  sendMarker(nowMs: number): void {
    const { sentBytes, receivedBytes, limitBytes, pings } = this
    const inFlightBytes = sentBytes - this.deliveredBytes
    const isMarkerDueByBytes = sentBytes - this.sentBytesAtMarker >= limitBytes / MARKERS_PER_LIMIT
    const isFrequent = isMarkerDueByBytes && nowMs - pings.sentMs < MARKER_INTERVAL_MS
    if (!pings.isFull) this.sentBytesAtMarker = sentBytes
    this.receivedBytesAtMarker = receivedBytes
    const followsDrain = this.phase === 'probing'
    const previousArrival = this.delays.latestArrival
    pings.send(
      {
        sentBytes,
        previousArrival,
        inFlightBytes,
        limitBytes,
        receivedBytes,
        isFrequent,
        followsDrain,
      },
      nowMs,
    )
  }

  /** Handles a pong: records the delivered bytes and adjusts the in-flight limit. */
  onPong(value: number, peerClockMs: number, nowMs: number): void {
    const roundTrip = this.pings.onPong(value, peerClockMs, nowMs)
    if (roundTrip === undefined || this.limitBytes === Infinity) return
    const { sentBytes, inFlightBytes, receivedBytes } = roundTrip.metadata
    if (inFlightBytes === 0 && receivedBytes === this.receivedBytes) this.pings.resetMinRtt()
    this.deliveredBytes = sentBytes
    this.hasFrameCredit = true
    this.adaptLimit(roundTrip, nowMs)
    if (this.phase === 'draining' && this.deliveredBytes >= this.drainTargetBytes) {
      this.phase = 'probing'
      this.sendMarker(nowMs)
    } else if (this.phase === 'draining' && this.sentBytesAtMarker < this.drainTargetBytes)
      this.sendMarker(nowMs)
    else this.sendMarkerIfDue()
  }

  private adaptLimit(roundTrip: RoundTrip<Marker>, nowMs: number): void {
    const { metadata: marker, rttMs } = roundTrip
    // Pongs may be reordered, so any ping sent after the drain can serve as the base delay probe.
    const endsDrain = this.phase === 'probing' && marker.followsDrain
    if (endsDrain) {
      this.phase = 'steady'
      this.peakBytes = 0
    }
    // The first sample has no baseline to compare with.
    const isFirstSample = this.delays.latestArrival === undefined
    this.delays.addSample(roundTrip, endsDrain || marker.inFlightBytes === 0, nowMs)
    const { queueDelayMs, pathDelayMs, packetTimeMs } = this.delays
    const excessDelayMs = (queueDelayMs + this.standingQueueMs(queueDelayMs)) / 2
    const targetDelayMs = Math.max(TARGET_DELAY_MS_MIN, (pathDelayMs - packetTimeMs) / 2)
    const isQueueShort = queueDelayMs < targetDelayMs / 4
    if (isQueueShort) this.baseDelaySeenAtMs = nowMs
    else if (this.phase === 'starting') this.phase = 'steady'
    if (isFirstSample) return
    const gainMax = this.phase === 'starting' ? 3 : 2
    const targetRttMs = rttMs - excessDelayMs + targetDelayMs
    this.resize(marker, isQueueShort ? gainMax : Math.min(gainMax, targetRttMs / rttMs))
    const isBaseDelayStale =
      nowMs - this.baseDelaySeenAtMs >
      Math.max(BASE_DELAY_AGE_MS, BASE_DELAY_AGE_ROUND_TRIPS * targetRttMs)
    if (this.phase === 'steady' && (isBaseDelayStale || this.limitBytes <= this.peakBytes / 2)) {
      this.phase = 'draining'
      this.drainTargetBytes = this.sentBytes
    }
  }

  /**
   * Returns the standing queue delay: the minimum over the last RTT's samples. The minimum filters
   * out bursts. When both directions are saturated, pongs arrive in bunches and data leaves in
   * bursts, which queue briefly even on an otherwise idle link.
   */
  private standingQueueMs(queueDelayMs: number): number {
    if (this.recentQueueDelaysMs.push(queueDelayMs) > MARKERS_PER_LIMIT)
      this.recentQueueDelaysMs.shift()
    return Math.min(...this.recentQueueDelaysMs)
  }

  /** Updates the limit by applying `gain` to the bytes that were in flight at the marker. */
  private resize({ inFlightBytes, limitBytes, isFrequent }: Marker, gain: number): void {
    if (gain >= 1) {
      const usedBytes = isFrequent && gain >= 2 ? limitBytes : Math.min(inFlightBytes, limitBytes)
      this.limitBytes = Math.max(this.limitBytes, usedBytes * gain)
    } else {
      // Bound the decrease. A sample taken under light traffic is unreliable, so it gets a higher
      // floor, and a single stall must not collapse the limit.
      const floorBytes = inFlightBytes < limitBytes / 2 ? INITIAL_IN_FLIGHT_BYTES : LIMIT_BYTES_MIN
      const wantedBytes = Math.max(floorBytes, inFlightBytes * Math.max(gain, 1 / 4))
      this.limitBytes = Math.min(this.limitBytes, wantedBytes)
    }
    this.limitBytes = Math.min(LIMIT_BYTES_MAX, Math.max(this.limitBytes, this.delays.neededBytes))
    this.peakBytes = Math.max(this.peakBytes, Math.min(inFlightBytes, limitBytes))
  }

  private sendMarkerIfDue(): void {
    const { limitBytes, pings, host } = this
    const bytesSinceMarker = this.sentBytes - this.sentBytesAtMarker
    if (bytesSinceMarker < limitBytes / MARKERS_PER_LIMIT) {
      if (
        bytesSinceMarker < INITIAL_IN_FLIGHT_BYTES ||
        host.nowMs - pings.sentMs < MARKER_INTERVAL_MS
      )
        return
      if (limitBytes === Infinity) return
    }
    if (pings.isFull) return
    const nowMs = host.clockMs()
    const refillTokens = ((nowMs - this.refilledAtMs) * MARKERS_PER_SECOND) / 1_000
    this.markerTokens = Math.min(MARKER_BURST, this.markerTokens + Math.max(0, refillTokens))
    this.refilledAtMs = nowMs
    // Exceed the rate limit if streams are blocked and no pong is pending to unblock them. This is
    // rare, because the reply to the extra ping doubles the in-flight limit.
    const mustBypassRateLimit = pings.unansweredCount === 0 && bytesSinceMarker >= limitBytes
    if (this.markerTokens < 1 && !mustBypassRateLimit) return
    this.markerTokens -= 1
    this.sendMarker(nowMs)
  }
}
