import type { ReceiveBudget } from '../std/receive-budget.ts'
import type { OverloadDetector } from './overload-detector.ts'
import { INITIAL_FLIGHT_BYTES } from './flight-limit.ts'

export interface SessionConfig {
  /**
   * Determines the parity of stream IDs. An agent is the client (odd IDs), and a node is the server
   * (even IDs).
   */
  readonly role: 'client' | 'server'
  /** Whether the peer may open streams. If not, each of its SYNs gets RST. */
  readonly acceptStreams: boolean
  /**
   * Whether the peer opens and resets streams on behalf of clients, as a node does. If so, its
   * cancelled and refused streams never count as a flood.
   */
  readonly peerOpensForClients?: boolean
  /** Maximum size that a stream's receive window can grow to. At least INITIAL_WINDOW_BYTES. */
  readonly windowBytesMax: number
  /**
   * The in-flight byte limit until the network link has been measured. Infinity disables the limit.
   */
  readonly initialFlightBytes: number
  /** Maximum number of open streams, whichever side opened them. */
  readonly streamsMax: number
  /**
   * The highest ID that `open` uses, so that the session is replaced long before IDs run out at
   * 2^32 − 2. Half of the range lasts for days at thousands of streams per second.
   */
  readonly streamIdMax: number
  /** Maximum received but unconsumed bytes across all streams. Beyond it, streams are evicted. */
  readonly heldBytesMax: number
  /** A description of `heldBytesMax`, which both peers log when it is exceeded. */
  readonly heldBytesName: string
  /** A limit on received but unconsumed bytes that is shared with other sessions. */
  readonly budget?: ReceiveBudget | undefined
  /**
   * Maximum number of unacknowledged SYNs. Further streams wait. Go peers reset streams beyond 256.
   */
  readonly unackedMax: number
  /** How long the peer may send nothing before it is pinged. */
  readonly keepAliveIntervalMs: number
  /**
   * How long after a ping the peer may send nothing before the session is silent (unresponsive).
   */
  readonly keepAliveTimeoutMs: number
  /** How long a silent session keeps its streams. With 0, it closes immediately. */
  readonly outageTimeoutMs: number
  /** Extends the keep-alive interval and timeout during overload. Shared by a process's tunnels. */
  readonly overload?: OverloadDetector
  /** If set, pings measure the RTT at the start of the session and at least this often. */
  readonly rttIntervalMs?: number
  /**
   * Timeout from the first send attempt to the peer's ACK, including the wait for a backlog slot.
   */
  readonly openTimeoutMs: number
  /** Idle timeout for a stream after this side has sent FIN. */
  readonly halfCloseTimeoutMs: number
  /**
   * Idle timeout after `finish`. It gives a peer that does not support `ended` time to deliver the
   * bytes it has received.
   */
  readonly finishTimeoutMs: number
  /** Whether the peer distinguishes `finish` from a reset (ResetReason.ended). */
  readonly peerReadsEnded?: boolean
  /**
   * Whether the peer keeps reading after it sends FIN, which is the default. The Go Piko closes
   * both directions at once.
   */
  readonly peerHalfCloses?: boolean
  /** Whether the peer reads the reason string in a reset (reset-text.ts). */
  readonly peerReadsReasons?: boolean
  /** Whether the peer reads HTTP/2 error codes in a reset (RESET_CODE_BASE). */
  readonly peerReadsResetCodes?: boolean
  /** Streams with unsent bytes are reset if the connection makes no progress for this long. */
  readonly writeStallTimeoutMs: number
}

/** Defaults for all settings except the two that depend on the program. */
export const DEFAULT_SESSION_CONFIG: Omit<SessionConfig, 'role' | 'acceptStreams'> = {
  windowBytesMax: 16 * 1024 * 1024,
  initialFlightBytes: INITIAL_FLIGHT_BYTES,
  streamsMax: 10_000,
  streamIdMax: 0x7f_ff_ff_ff,
  heldBytesMax: 256 * 1024 * 1024,
  heldBytesName: 'the 256 MiB of a listener',
  unackedMax: 256,
  keepAliveIntervalMs: 30_000,
  keepAliveTimeoutMs: 10_000,
  outageTimeoutMs: 0,
  openTimeoutMs: 75_000,
  halfCloseTimeoutMs: 300_000,
  finishTimeoutMs: 10_000,
  writeStallTimeoutMs: 60_000,
}

/**
 * TCP backs off exponentially, so a connection can stay silent twice as long as the outage itself.
 */
export const OUTAGE_TIMEOUT_MS = { default: 120_000, max: 900_000 } as const

/**
 * Faster keep-alive settings for this project's nodes and agents. A dead peer is detected within
 * ten seconds, allowing for one-second ticks. The listener pings first, so a node with ten thousand
 * listeners rarely has to. Go Piko agents get the slower defaults above: they may exit when a
 * tunnel closes, so it must survive a short outage.
 */
export const FAST_KEEP_ALIVE = {
  listener: { keepAliveIntervalMs: 5_000, keepAliveTimeoutMs: 3_000, rttIntervalMs: 15_000 },
  server: { keepAliveIntervalMs: 6_000, keepAliveTimeoutMs: 2_000 },
} as const
