/**
 * Frames that cost the sender almost nothing, and the number of each kind that is accepted between
 * two ticks. Only what the peer chose to send counts. A flood ends the session for all its streams,
 * so nothing may count that a client or a service can make the peer send.
 */
export const FLOOD_LIMITS = {
  /**
   * Each gets a response. Go peers send one every 30 s. A WebSocket counts its own pings and pongs.
   */
  ping: 1_000,
  /** SYNs that get RST. This kind and the next do not count with `peerOpensForClients`. */
  refusal: 10_000,
  /** Streams that the peer opened and reset. Each has caused work for its owner. */
  cancellation: 10_000,
  /** Frames without effect: empty, with very little credit, or for no stream and not late. */
  noop: 30_000,
  /**
   * Reads from the transport that are too short for a frame header and contain bytes of a stream.
   * The end of a payload does not count: Go peers send each payload, however small, by itself.
   */
  shortRead: 20_000,
  /**
   * Short reads without bytes of a stream: parts of a header, or of a payload that is dropped; and
   * empty frames of a WebSocket, unless they end a message with bytes.
   */
  idleShortRead: 2_500,
} as const satisfies Record<string, number>

export type FloodKind = keyof typeof FLOOD_LIMITS

/** Counts cheap frames between two ticks, about a second apart. */
export class FloodGuard {
  private counts: Record<FloodKind, number> = { ...NONE }
  private isClean = true

  /** Counts one frame. Returns false if it exceeds the limit. */
  admits(kind: FloodKind): boolean {
    this.isClean = false
    this.counts[kind] += 1
    return this.counts[kind] <= FLOOD_LIMITS[kind]
  }

  tick(): void {
    if (this.isClean) return
    this.counts = { ...NONE }
    this.isClean = true
  }
}

/** A link that delivers nothing for so long has lost its session. */
const LATE_MS = 60_000

/**
 * The frames that may still arrive for streams that have ended on this side. The peer sent them
 * before it knew, so they are no flood. A stream that is reset adds the rest of its window. Each
 * late frame uses up its payload, and at least one byte.
 */
export class LateFrames {
  private bytes = 0
  private untilMs = 0

  expect(byteCount: number, nowMs: number): void {
    if (nowMs > this.untilMs) this.bytes = 0
    this.bytes += byteCount
    this.untilMs = nowMs + LATE_MS
  }

  /** Returns false if the frame cannot have been on its way. */
  explains(payloadBytes: number, nowMs: number): boolean {
    if (this.bytes <= 0 || nowMs > this.untilMs) return false
    this.bytes = Math.max(0, this.bytes - Math.max(1, payloadBytes))
    return true
  }
}

const NONE: Record<FloodKind, number> = {
  ping: 0,
  refusal: 0,
  cancellation: 0,
  noop: 0,
  shortRead: 0,
  idleShortRead: 0,
}
