import type { HeldBudget } from '../std/held-budget.ts'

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
  /** The most received, unconsumed bytes of all streams. Beyond it, streams are evicted. */
  readonly heldBytesMax: number
  readonly budget?: HeldBudget | undefined
  /**
   * Whether the streams belong to clients that do not know each other: the peer is a proxy, or a
   * service. What one of them can make the peer send is then no flood, which would end them all.
   */
  readonly isShared: boolean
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
  isShared: false,
  resetsMax: 500,
  takesExtendedConnect: false,
  writeStallTimeoutMs: 0,
  goAwayGraceMs: 5_000,
}
