import { type ConnectionConfig, DEFAULT_CONNECTION_CONFIG } from '../../../http2/config.ts'
import type { BufferBudget } from '../../../mux/buffer-budget.ts'

/** The memory for uploads, which they share with the streams of tunnels. */
export interface UploadMemory {
  readonly budget: BufferBudget
  readonly windowBytesMax: number
}

/** The settings in `proxy.http2`, and others that hold for HTTP/2 as well. A time of 0 is off. */
export interface Http2Limits extends UploadMemory {
  readonly maxConcurrentStreams: number
  /** Streams that a client may cancel within a second. */
  readonly maxResets: number
  readonly headBytesMax: number
  readonly fieldsMax: number
  /** How long a head, or the first SETTINGS, may take. */
  readonly headMs: number
  /** How long a connection may stay without a request. */
  readonly idleMs: number
  /** How long a client may take no byte of a response that waits for it. */
  readonly writeMs: number
  /** Whether a stream may carry a WebSocket. */
  readonly takesWebSockets: boolean
}

/** The configuration of a new connection. Only its timer follows later changes of the limits. */
export function coreConfig(current: () => Http2Limits, isShared: boolean): ConnectionConfig {
  const limits = current()
  const { windowBytes, heldBytesMax, goAwayGraceMs } = DEFAULT_CONNECTION_CONFIG
  return {
    streamsMax: limits.maxConcurrentStreams,
    headBytesMax: limits.headBytesMax,
    // Fields are counted when the cookies are joined. Until then, the bytes limit them.
    fieldsMax: Number.POSITIVE_INFINITY,
    windowBytes,
    windowBytesMax: limits.windowBytesMax,
    // The first windows of all streams fit beside those that have grown.
    heldBytesMax: Math.max(heldBytesMax, 2 * limits.maxConcurrentStreams * windowBytes),
    budget: limits.budget,
    isShared,
    resetsMax: limits.maxResets,
    takesExtendedConnect: limits.takesWebSockets,
    get writeStallTimeoutMs() {
      return current().writeMs
    },
    goAwayGraceMs,
  }
}
