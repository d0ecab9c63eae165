import type { HeldBudget } from '../std/held-budget.ts'
import type { Strain } from './strain.ts'
import { INITIAL_FLIGHT_BYTES } from './flight-limit.ts'

/** The configuration of a session. */
export interface SessionConfig {
  /**
   * Determines the parity of stream ids. An agent is the client (odd ids), a node the server (even
   * ids).
   */
  readonly role: 'client' | 'server'
  /** Whether the peer may open streams. If not, each of its SYNs gets RST. */
  readonly acceptStreams: boolean
  /**
   * Whether the peer opens and resets its streams because clients do, as a node does. However many
   * it cancels or has refused, that is no flood of its own.
   */
  readonly peerOpensForClients?: boolean
  /** The size up to which the window of a stream grows: INITIAL_WINDOW_BYTES or more. */
  readonly windowBytesMax: number
  /** The bytes that may be in flight until the link is measured; Infinity for no limit at all. */
  readonly initialFlightBytes: number
  /** The maximum number of open streams, counting those of both sides. */
  readonly streamsMax: number
  /**
   * The last id that `open` uses, so that the owner replaces the session long before the ids end at
   * 2^32 − 2. Half of them last for days at thousands of streams per second.
   */
  readonly streamIdMax: number
  /** The maximum of received, unconsumed bytes of all streams. Beyond it, streams are evicted. */
  readonly heldBytesMax: number
  /** How the logs of both ends name that limit. */
  readonly heldBytesName: string
  /** A limit of received, unconsumed bytes for all sessions that share the budget. */
  readonly budget?: HeldBudget | undefined
  /**
   * The maximum number of SYNs without an ACK; further streams wait. Go acceptors reset streams
   * above 256.
   */
  readonly unackedMax: number
  /** After this time without a byte from the peer, a ping is sent. */
  readonly keepAliveIntervalMs: number
  /** After a ping, this time without a byte makes the session silent. */
  readonly keepAliveTimeoutMs: number
  /** How long a silent session keeps its streams. With 0 it ends at once. */
  readonly outageTimeoutMs: number
  /** Lengthens both times while it lasts. Shared by the tunnels of a process. */
  readonly strain?: Strain
  /** The maximum interval of pings that measure the round trip time, from the start on. */
  readonly rttIntervalMs?: number
  /** From the first attempt to send until the peer's ACK, including the wait for a slot. */
  readonly openTimeoutMs: number
  /** After this side's FIN, the maximum silence of the peer on the stream. */
  readonly halfCloseTimeoutMs: number
  /**
   * The maximum silence after `finish`, in which a peer that does not know `ended` delivers what it
   * received.
   */
  readonly finishTimeoutMs: number
  /** Whether the peer distinguishes `finish` from a reset (ResetReason.ended). */
  readonly peerReadsEnded?: boolean
  /**
   * Whether the peer goes on reading after its FIN; by default it does. Programs of the Go
   * Piko close a stream as a whole.
   */
  readonly peerHalfCloses?: boolean
  /** Whether the peer reads why a stream was reset (reset-text.ts). */
  readonly peerReadsReasons?: boolean
  /** Whether the peer gets the code of an HTTP/2 reset (RESET_CODE_BASE). */
  readonly peerReadsResetCodes?: boolean
  /** Streams with unsent bytes are reset after the link carried nothing for this time. */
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

/** TCP doubles its pauses, so a connection can be silent for twice as long as its link is down. */
export const OUTAGE_TIMEOUT_MS = { default: 120_000, max: 900_000 } as const

/**
 * Keep-alive between nodes and agents of this project: a silent peer is detected within ten
 * seconds, including ticks of one second. The listener pings first, so a node with ten thousand of
 * them rarely needs to. Agents of the Go Piko get the slower values above: they may exit when
 * a tunnel breaks, so a short outage must not break it.
 */
export const WATCHFUL_KEEP_ALIVE = {
  listener: { keepAliveIntervalMs: 5_000, keepAliveTimeoutMs: 3_000, rttIntervalMs: 15_000 },
  server: { keepAliveIntervalMs: 6_000, keepAliveTimeoutMs: 2_000 },
} as const
