/**
 * Per-second limits on frames that are cheap to send but costly to handle. Exceeding a limit closes
 * the session and all its streams. Frames that a client or service can trigger must therefore never
 * be counted.
 */
export const FLOOD_LIMITS = {
  /**
   * Pings, each of which needs a response. Go peers send one every 30 s. WebSocket pings and pongs
   * are counted separately.
   */
  ping: 1_000,
  /** SYNs that this side refuses with RST. Not counted if `peerOpensStreamsForClients` is set. */
  refusal: 10_000,
  /** Streams that the peer opened and then reset, each of which caused work on this side. */
  cancellation: 10_000,
  /**
   * Frames with no effect: empty data frames, tiny window updates, and frames for unknown streams
   * (except recently closed ones).
   */
  noop: 30_000,
  /**
   * Transport reads that are shorter than a frame header and contain stream data. The last bytes of
   * a payload do not count, because Go peers write each payload separately, however small.
   */
  shortRead: 20_000,
  /**
   * Transport reads that are shorter than a frame header and contain no stream data, such as part
   * of a header or of a dropped payload. Also counts empty WebSocket frames, unless they end a
   * non-empty message.
   */
  idleShortRead: 2_500,
} as const satisfies Record<string, number>

export type FloodKind = keyof typeof FLOOD_LIMITS

/**
 * Detects frame floods by counting frames against FLOOD_LIMITS. The counts reset on every tick,
 * about once a second.
 */
export class FloodGuard {
  private counts: Record<FloodKind, number> = { ...ZERO_COUNTS }
  private hasNoCounts = true

  /** Counts one frame. Returns false if it exceeds the limit. */
  allow(kind: FloodKind): boolean {
    this.hasNoCounts = false
    this.counts[kind] += 1
    return this.counts[kind] <= FLOOD_LIMITS[kind]
  }

  tick(): void {
    if (this.hasNoCounts) return
    this.counts = { ...ZERO_COUNTS }
    this.hasNoCounts = true
  }
}

/**
 * How long frames for a closed stream are still tolerated. A connection that delayed frames for
 * longer would already have timed out.
 */
const LATE_FRAME_TTL_MS = 60_000

/**
 * An allowance for frames that arrive for streams that this side has already closed. The peer sent
 * them before it learned of the close, so they are not a flood. Resetting a stream adds its
 * remaining window to the allowance. Each late frame uses up its payload size, or at least one
 * byte.
 */
export class LateFrameAllowance {
  private allowanceBytes = 0
  private expiresAtMs = 0

  addAllowance(byteCount: number, nowMs: number): void {
    if (nowMs > this.expiresAtMs) this.allowanceBytes = 0
    this.allowanceBytes += byteCount
    this.expiresAtMs = nowMs + LATE_FRAME_TTL_MS
  }

  /**
   * Charges a frame for a closed stream to the allowance. Returns false if the allowance is used up
   * or has expired.
   */
  tryConsume(payloadBytes: number, nowMs: number): boolean {
    if (this.allowanceBytes <= 0 || nowMs > this.expiresAtMs) return false
    this.allowanceBytes = Math.max(0, this.allowanceBytes - Math.max(1, payloadBytes))
    return true
  }
}

const ZERO_COUNTS: Record<FloodKind, number> = {
  ping: 0,
  refusal: 0,
  cancellation: 0,
  noop: 0,
  shortRead: 0,
  idleShortRead: 0,
}
