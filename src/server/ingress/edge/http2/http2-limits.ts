import { type ConnectionConfig, DEFAULT_CONNECTION_CONFIG } from '#core/http2/config.ts'
import type { BufferBudget } from '#io/mux/buffer-budget.ts'

/** The memory limits for HTTP/2 uploads. Uploads and tunnel streams share one buffer budget. */
export interface UploadMemoryLimits {
  readonly budget: BufferBudget
  readonly windowBytesMax: number
}

/**
 * The `proxy.http2` settings, plus the general settings that also apply to HTTP/2. A timeout of 0
 * is disabled.
 */
export interface Http2Limits extends UploadMemoryLimits {
  readonly maxConcurrentStreams: number
  /** The number of streams that a client may reset per second. */
  readonly maxResets: number
  readonly headBytesMax: number
  readonly headersMax: number
  /** The timeout for receiving a head, or the first SETTINGS frame. */
  readonly headTimeoutMs: number
  /** How long a connection may stay open without a request. */
  readonly idleTimeoutMs: number
  /** How long a client may go without reading while response data is pending. */
  readonly writeTimeoutMs: number
  /** Whether a stream may carry a WebSocket. */
  readonly allowsWebSockets: boolean
}

/**
 * Builds the configuration for a new connection. If the limits change later, only the write timeout
 * in this configuration is updated.
 */
export function buildConnectionConfig(
  getLimits: () => Http2Limits,
  isShared: boolean,
): ConnectionConfig {
  const limits = getLimits()
  const { windowBytes, bufferedBytesMax, goAwayGraceMs } = DEFAULT_CONNECTION_CONFIG
  return {
    streamsMax: limits.maxConcurrentStreams,
    headBytesMax: limits.headBytesMax,
    // The header count is checked later, after Cookie headers have been joined. Only the byte limit
    // applies here.
    headersMax: Number.POSITIVE_INFINITY,
    windowBytes,
    windowBytesMax: limits.windowBytesMax,
    // Leave room for every stream's initial window in addition to the windows that have grown.
    bufferedBytesMax: Math.max(bufferedBytesMax, 2 * limits.maxConcurrentStreams * windowBytes),
    budget: limits.budget,
    isShared,
    resetsMax: limits.maxResets,
    allowsExtendedConnect: limits.allowsWebSockets,
    get writeStallTimeoutMs() {
      return getLimits().writeTimeoutMs
    },
    goAwayGraceMs,
  }
}
