import type { ReceiveBudget } from '#std/receive-budget.ts'

/**
 * Limits and timeouts for an HTTP/2 connection. The only timeouts that the connection enforces
 * itself are `writeStallTimeoutMs` and `goAwayGraceMs`.
 */
export interface ConnectionConfig {
  /**
   * Maximum concurrent streams. A server advertises this limit. A client uses the lower of this and
   * the server's limit.
   */
  readonly streamsMax: number
  /**
   * Maximum size of a head or trailers: names, values and 32 bytes per header (RFC 9113 §6.5.2).
   */
  readonly headBytesMax: number
  /** Maximum number of headers in a head or trailers, including pseudo-headers. */
  readonly headersMax: number
  /** Initial size of a stream's receive window. Must be at least 65,535. */
  readonly windowBytes: number
  /** Maximum size to which a stream's receive window can grow. */
  readonly windowBytesMax: number
  /**
   * Maximum buffered (received but unread) bytes across all streams. Above this limit, streams are
   * reset.
   */
  readonly bufferedBytesMax: number
  readonly budget?: ReceiveBudget | undefined
  /**
   * Whether the connection multiplexes streams of unrelated clients, as when the peer is a proxy or
   * a service. Frames that a single client can trigger are then exempt from flood limits, because
   * exceeding a limit would close the connection for every client.
   */
  readonly isShared: boolean
  /** Maximum stream resets per second, whether sent by the client or caused by its errors. */
  readonly resetsMax: number
  /** Whether a server accepts extended CONNECT with `:protocol` (RFC 8441). */
  readonly allowsExtendedConnect: boolean
  /** A stream is reset if none of its queued data can be sent for this long. 0 disables this. */
  readonly writeStallTimeoutMs: number
  /** Maximum delay between the two GOAWAY frames of a server's graceful shutdown. */
  readonly goAwayGraceMs: number
}

export const DEFAULT_CONNECTION_CONFIG: ConnectionConfig = {
  streamsMax: 250,
  headBytesMax: 64 * 1024,
  headersMax: 1_000,
  windowBytes: 256 * 1024,
  windowBytesMax: 16 * 1024 * 1024,
  bufferedBytesMax: 128 * 1024 * 1024,
  isShared: false,
  resetsMax: 500,
  allowsExtendedConnect: false,
  writeStallTimeoutMs: 0,
  goAwayGraceMs: 5_000,
}
