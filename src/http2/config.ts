/** A limit on received bytes that several connections share, with tunnels too. */
export interface HeldBudget {
  /**
   * Counts bytes that were received (or, if negative, consumed) on a stream that then holds
   * `streamBytes`. Returns false if that stream must be reset.
   */
  hold(byteCount: number, streamBytes: number): boolean
  /** Counts the growth of a window, or its return if negative. Returns false to refuse it. */
  grow(byteCount: number): boolean
}

/** The configuration of a connection. It has no timers but the two that are named here. */
export interface ConnectionConfig {
  /** The most streams at once. A server announces it; a client also keeps to the server's. */
  readonly streamsMax: number
  /** The largest head or trailers: names, values and 32 bytes per field (RFC 9113 §6.5.2). */
  readonly headBytesMax: number
  /** The most fields of a head or trailers, pseudo-fields included. */
  readonly fieldsMax: number
  /** The first size of a stream's receive window: 65,535 or more. */
  readonly windowBytes: number
  /** The size up to which that window grows. */
  readonly windowBytesMax: number
  /** The most received, unconsumed bytes of all streams. The stream that exceeds it is reset. */
  readonly heldBytesMax: number
  readonly budget?: HeldBudget | undefined
  /** Streams per second that a client may cancel, or have reset by its errors. */
  readonly resetsMax: number
  /** Whether a server takes CONNECT with `:protocol` (RFC 8441). */
  readonly takesExtendedConnect: boolean
  /** A stream is reset when none of its waiting bytes left for this time; 0 is no limit. */
  readonly writeStallTimeoutMs: number
  /** The longest time between a server's two GOAWAY frames. */
  readonly goAwayGraceMs: number
}

export const DEFAULT_CONNECTION_CONFIG: ConnectionConfig = {
  streamsMax: 250,
  headBytesMax: 64 * 1024,
  fieldsMax: 1_000,
  windowBytes: 256 * 1024,
  windowBytesMax: 16 * 1024 * 1024,
  heldBytesMax: 128 * 1024 * 1024,
  resetsMax: 500,
  takesExtendedConnect: false,
  writeStallTimeoutMs: 0,
  goAwayGraceMs: 5_000,
}
