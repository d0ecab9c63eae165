import type { ReceiveBudget } from '#std/receive-budget.ts'
import type { OverloadDetector } from './overload-detector.ts'
import { INITIAL_IN_FLIGHT_BYTES } from './flight-limit.ts'

export interface SessionConfig {
  /**
   * Determines the parity of stream IDs. An agent is the client (odd IDs), and a node is the server
   * (even IDs).
   */
  readonly role: 'client' | 'server'
  /** Whether the peer may open streams. If not, each of its SYNs gets RST. */
  readonly acceptStreams: boolean
  /**
   * Whether the peer opens and resets streams on behalf of clients, as a node does. If true,
   * cancelled and refused streams do not count towards the flood limits.
   */
  readonly peerOpensStreamsForClients?: boolean
  /** Maximum size that a stream's receive window can grow to. At least INITIAL_WINDOW_BYTES. */
  readonly windowBytesMax: number
  /**
   * The in-flight byte limit until the network link has been measured. Infinity disables the limit.
   */
  readonly initialInFlightBytes: number
  /** Maximum number of open streams, whichever side opened them. */
  readonly streamsMax: number
  /**
   * The highest stream ID that `open` uses. It is half of the ID space, so that the session is
   * replaced long before IDs run out at 2^32 − 2. That still lasts for days at thousands of streams
   * per second.
   */
  readonly streamIdMax: number
  /**
   * Maximum number of received but unconsumed bytes across all streams. Above this limit, streams
   * are reset.
   */
  readonly bufferedBytesMax: number
  /** The process's memory budget, which is shared with other sessions. */
  readonly budget?: ReceiveBudget | undefined
  /** A human-readable name for `budget`, which both peers log when it is exceeded. */
  readonly budgetName: string
  /**
   * Maximum number of unacknowledged SYNs. Additional streams are queued, because Go peers reset
   * streams beyond their accept backlog of 256.
   */
  readonly unackedStreamsMax: number
  /** Idle time before a keep-alive ping is sent. */
  readonly keepAliveIntervalMs: number
  /**
   * If set, replaces `keepAliveIntervalMs` while the session has no streams, and RTT pings pause.
   */
  readonly idleKeepAliveIntervalMs?: number | undefined
  /**
   * Time to wait for any data after a keep-alive ping before the peer is considered unresponsive.
   */
  readonly keepAliveTimeoutMs: number
  /**
   * How long the session keeps its streams open while the peer is unresponsive. With 0, it closes
   * immediately.
   */
  readonly outageTimeoutMs: number
  /** Extends the keep-alive interval and timeout during overload. Shared by a process's tunnels. */
  readonly overload?: OverloadDetector
  /** If set, pings measure the RTT at the start of the session and at least this often. */
  readonly rttIntervalMs?: number
  /**
   * Timeout for opening a stream, from the first send attempt to the peer's ACK. It includes time
   * queued behind other unacknowledged SYNs.
   */
  readonly openTimeoutMs: number
  /** Idle timeout for a stream after this side has sent FIN. */
  readonly halfCloseTimeoutMs: number
  /**
   * Idle timeout for a stream after `finish`. Some peers treat every RST as an abort, so this delay
   * lets them deliver the received bytes before the stream is reset.
   */
  readonly gracefulCloseTimeoutMs: number
  /**
   * Whether the peer supports ResetReason.ended, which distinguishes a graceful close from an
   * abort.
   */
  readonly peerSupportsGracefulClose?: boolean
  /**
   * Whether the peer keeps reading after it sends FIN, which is the default. The Go Piko closes
   * both directions at once.
   */
  readonly peerSupportsHalfClose?: boolean
  /** Whether the peer reads the reason string in a reset (reset-text.ts). */
  readonly peerSupportsResetText?: boolean
  /** Whether the peer reads HTTP/2 error codes in a reset (RESET_CODE_BASE). */
  readonly peerSupportsResetCodes?: boolean
  /** Whether the peer is a node that may use `Stream.reportUnresponsive`. */
  readonly peerReportsOutages?: boolean
  /** Whether the peer also reads such reports on the streams that this side opened. */
  readonly peerSupportsOutageReports?: boolean
  /** Whether signal frames were negotiated. Otherwise, receiving one is a protocol error. */
  readonly peerSupportsSignals?: boolean
  /** Streams with unsent bytes are reset if the connection makes no progress for this long. */
  readonly writeStallTimeoutMs: number
}

/** Defaults for all session settings except `role` and `acceptStreams`. */
export const DEFAULT_SESSION_CONFIG: Omit<SessionConfig, 'role' | 'acceptStreams'> = {
  windowBytesMax: 16 * 1024 * 1024,
  initialInFlightBytes: INITIAL_IN_FLIGHT_BYTES,
  streamsMax: 10_000,
  streamIdMax: 0x7f_ff_ff_ff,
  bufferedBytesMax: Number.POSITIVE_INFINITY,
  budgetName: 'limits.max_buffered_bytes',
  unackedStreamsMax: 256,
  keepAliveIntervalMs: 30_000,
  keepAliveTimeoutMs: 10_000,
  outageTimeoutMs: 0,
  openTimeoutMs: 75_000,
  halfCloseTimeoutMs: 300_000,
  gracefulCloseTimeoutMs: 10_000,
  writeStallTimeoutMs: 60_000,
}

/** How long each hop may take to deliver the data before a reset. See `Stream.resetAfterData`. */
export const RESET_DELIVERY_TIMEOUT_MS = 10_000

/**
 * How many requests a tunnel, or an agent's connection pool, may finish after their clients have
 * left. Each holds the agent's memory, and no limit per client counts it any more.
 */
export const ABANDONED_REQUESTS_MAX = { small: 256, large: 64 } as const

/**
 * Default and maximum outage timeout. They are generous because TCP retransmissions back off
 * exponentially, so a connection can stall for twice as long as the outage itself.
 */
export const OUTAGE_TIMEOUT_MS = { default: 120_000, max: 900_000 } as const

/**
 * Faster keep-alive settings, used unless the peer is a Go Piko agent. A dead peer is detected
 * within ten seconds, allowing for one-second ticks. Listeners have the shorter ping interval, so a
 * node with ten thousand of them rarely needs to send pings itself. Go Piko agents may exit when
 * their tunnel closes, so they get the slower defaults above, which tolerate a short outage.
 */
export const FAST_KEEP_ALIVE = {
  listener: { keepAliveIntervalMs: 5_000, keepAliveTimeoutMs: 3_000, rttIntervalMs: 15_000 },
  server: { keepAliveIntervalMs: 6_000, keepAliveTimeoutMs: 2_000 },
} as const
