import type { RoundTrip } from './pings.ts'

/**
 * How far the delay of a probe (a ping with no data in flight ahead of it) may differ from the
 * lowest recent delay. A larger difference indicates cross traffic or a route change.
 */
const PROBE_TOLERANCE_MS = 10

/**
 * Assumed packet size. A ping arrives only with its whole packet, so serialization delay alone
 * causes jitter on a slow link.
 */
const PACKET_BYTES = 1_500

/**
 * Extra data to keep in flight on a link with cross traffic, as a multiple of the path RTT. The
 * extra data keeps TCP's congestion window full, which TCP requires before it grows the window. The
 * path RTT alone is too low for that, because it is a minimum. A smaller factor loses the session
 * its share of the link. A larger one makes small requests wait longer behind bulk transfers.
 */
const SHARED_LINK_FACTOR = 1.1

/**
 * The jitter allowance is this multiple of the mean error in ping arrival times. The allowance is
 * added to the RTT that determines how many bytes must be in flight.
 */
const JITTER_FACTOR = 10

/**
 * Caps the jitter allowance at `SHARED_LINK_FACTOR * pathDelayMs + JITTER_PATH_FACTOR_MAX *
 * minPathMs`.
 */
const JITTER_PATH_FACTOR_MAX = 2.1

/** EWMA weights of a new sample, for the delivery rate and for the mean arrival time error. */
const PACE_EWMA_WEIGHT = 1 / 8
const ERROR_EWMA_WEIGHT = 1 / 16

/**
 * The peak delivery rate is tracked in periods of this many RTTs (see `getEffectiveRttMs`). Only
 * the current and previous periods count.
 */
const RATE_PERIOD_FACTOR = 3

/**
 * The estimate of the minimum return-path delay rises by this fraction of elapsed time, so that
 * clock drift cannot leave it too low. The rate is ten times the drift of a poor clock.
 */
const RETURN_DELAY_AGING = 1 / 1_000

/** A marker ping (see flight-limit.ts) that has reached the peer. */
export interface MarkerArrival {
  /** Total session bytes sent before the marker. */
  readonly sentBytes: number
  readonly sentMs: number
  /**
   * The arrival time at the peer. It includes an unknown clock offset, so only differences are
   * meaningful.
   */
  readonly arrivedAtMs: number
}

/** The sender's state when a marker ping was sent. */
export interface MarkerDeparture {
  /** Total bytes sent before the marker. All of them have arrived once the pong is received. */
  readonly sentBytes: number
  /** The most recently acknowledged ping at the time this ping was sent. */
  readonly previousArrival: MarkerArrival | undefined
}

/**
 * Estimates from a session's pongs how much of the delay is the session's own queue, and how many
 * bytes must be in flight to cover the rest.
 *
 * A lossless link that carries only this session is predictable. A probe, which is a ping with
 * nothing in flight ahead of it, always takes the same time, and queued bytes arrive at a constant
 * pace. Any delay above the base is then self-inflicted. Two signals show that a link is not like
 * that:
 *
 * - **Probes disagree.** Cross traffic keeps a queue on the link. TCP shares bandwidth in
 *   proportion to each connection's bytes in that queue, so a session that backed off would starve
 *   without shortening the queue.
 * - **Markers arrive unevenly.** The link has jitter, or it loses packets and TCP holds back later
 *   bytes until the retransmission arrives. The session must keep sending meanwhile.
 *
 * Either signal adds an allowance to the path RTT. As in BBR, the session may then keep its peak
 * recent rate times that RTT in flight. The allowance is capped at a multiple of the path RTT,
 * which the session's own queue cannot inflate. A wrong guess therefore costs bounded latency, and
 * never throughput.
 */
export class LinkDelays {
  /** The most recently acknowledged marker ping. */
  latestArrival: MarkerArrival | undefined
  /** The RTT excluding both peers' own queues, but including queues caused by cross traffic. */
  pathDelayMs = 0
  /** The queueing delay of the last ping: its one-way delay minus the base delay. */
  queueDelayMs = 0
  /**
   * Lower bound for the in-flight limit: the bytes needed to keep the link busy, regardless of the
   * measured queueing delay.
   */
  neededBytes = 0
  /** The base delay: the lowest one-way delay since the last probe. */
  private baseDelayMs = Infinity
  /**
   * The minimum delay on the return path, on the same clock as the base delay. It excludes the
   * peer's send queue. Otherwise each side would raise its in-flight limit in response to the
   * other's queue, in a feedback loop.
   */
  private returnDelayMs = Infinity
  private hasCrossTraffic = false
  /** The RTT without cross traffic: the lowest `pathDelayMs` since cross traffic was detected. */
  private minPathMs = 0
  /**
   * Moving averages of the arrival gap, byte count and timing error between consecutive pings that
   * were queued together.
   */
  private readonly packetPairs = { gapMs: 0, byteCount: 0, errorMs: 0 }
  /** The maximum rate, in bytes per millisecond, in the current and previous periods. */
  private readonly maxRates = { current: 0, previous: 0, sinceMs: 0 }

  /** The time to transmit one packet at the average pace, or 0 while unknown. */
  get packetTimeMs(): number {
    const { gapMs, byteCount } = this.packetPairs
    return byteCount === 0 ? 0 : (PACKET_BYTES * gapMs) / byteCount
  }

  addSample(
    { metadata: departure, rttMs, delayMs }: RoundTrip<MarkerDeparture>,
    isProbe: boolean,
    nowMs: number,
  ): void {
    const { latestArrival } = this
    const sentMs = nowMs - rttMs
    const arrival = { sentBytes: departure.sentBytes, sentMs, arrivedAtMs: sentMs + delayMs }
    this.latestArrival = arrival
    if (isProbe && latestArrival !== undefined) {
      this.hasCrossTraffic =
        Math.abs(delayMs - this.baseDelayMs) > PROBE_TOLERANCE_MS + 2 * this.packetTimeMs
      // A route change may have lengthened both directions.
      this.returnDelayMs += Math.max(0, delayMs - this.baseDelayMs)
    }
    this.baseDelayMs = isProbe ? delayMs : Math.min(this.baseDelayMs, delayMs)
    this.queueDelayMs = Math.min(delayMs - this.baseDelayMs, rttMs)
    const agedReturnDelayMs =
      this.returnDelayMs + (sentMs - (latestArrival?.sentMs ?? sentMs)) * RETURN_DELAY_AGING
    // Clamp to `-baseDelayMs`, so that the path RTT cannot become negative when the peer's clock
    // wraps around.
    this.returnDelayMs = Math.max(Math.min(agedReturnDelayMs, rttMs - delayMs), -this.baseDelayMs)
    this.pathDelayMs = Math.min(rttMs, this.baseDelayMs + this.returnDelayMs)
    this.minPathMs = this.hasCrossTraffic
      ? Math.min(this.minPathMs, this.pathDelayMs)
      : this.pathDelayMs
    if (latestArrival !== undefined) this.updateRateAndJitter(latestArrival, arrival)
    const effectiveRttMs = this.getEffectiveRttMs(rttMs)
    this.neededBytes =
      effectiveRttMs *
      this.updateMaxRate(departure.previousArrival ?? arrival, arrival, effectiveRttMs)
  }

  /**
   * Updates the estimates of delivery rate and jitter. The arrival gap between two pings that were
   * queued together is the transmission time of the bytes between them.
   */
  private updateRateAndJitter(first: MarkerArrival, second: MarkerArrival): void {
    const { packetPairs } = this
    const gapMs = second.arrivedAtMs - first.arrivedAtMs
    const byteCount = second.sentBytes - first.sentBytes
    if (byteCount === 0 || gapMs < 0 || gapMs > this.queueDelayMs) return
    packetPairs.gapMs += (gapMs - packetPairs.gapMs) * PACE_EWMA_WEIGHT
    packetPairs.byteCount += (byteCount - packetPairs.byteCount) * PACE_EWMA_WEIGHT
    const errorMs = Math.abs(gapMs - (byteCount * packetPairs.gapMs) / packetPairs.byteCount)
    packetPairs.errorMs +=
      ((errorMs > this.packetTimeMs ? errorMs : 0) - packetPairs.errorMs) * ERROR_EWMA_WEIGHT
  }

  /**
   * Returns the effective RTT that the bytes in flight must cover: the path RTT plus extra time for
   * jitter and cross traffic.
   */
  private getEffectiveRttMs(rttMs: number): number {
    const { pathDelayMs, queueDelayMs, packetPairs } = this
    const sharedLinkDelayMs = SHARED_LINK_FACTOR * pathDelayMs
    const jitterMsMax = sharedLinkDelayMs + JITTER_PATH_FACTOR_MAX * this.minPathMs
    const jitterMs = Math.min(JITTER_FACTOR * packetPairs.errorMs, jitterMsMax)
    // Assume that a link with jitter on the forward path also has it on the return path.
    const returnJitterMs = Math.min(jitterMs, rttMs - queueDelayMs - pathDelayMs)
    return (
      pathDelayMs +
      returnJitterMs +
      Math.max(jitterMs, this.hasCrossTraffic ? sharedLinkDelayMs : 0)
    )
  }

  /**
   * Updates and returns the maximum delivery rate. Samples are capped at the send rate, since a
   * stall can compress arrival times.
   */
  private updateMaxRate(
    fromArrival: MarkerArrival,
    toArrival: MarkerArrival,
    effectiveRttMs: number,
  ): number {
    const { maxRates } = this
    if (toArrival.sentMs - maxRates.sinceMs > RATE_PERIOD_FACTOR * effectiveRttMs) {
      maxRates.previous = maxRates.current
      maxRates.current = 0
      maxRates.sinceMs = toArrival.sentMs
    }
    const elapsedMs = Math.max(
      1,
      toArrival.arrivedAtMs - fromArrival.arrivedAtMs,
      toArrival.sentMs - fromArrival.sentMs,
    )
    maxRates.current = Math.max(
      maxRates.current,
      (toArrival.sentBytes - fromArrival.sentBytes) / elapsedMs,
    )
    return Math.max(maxRates.current, maxRates.previous)
  }
}
