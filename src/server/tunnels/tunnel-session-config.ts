import type { ReceiveBudget } from '../../std/receive-budget.ts'
import { DEFAULT_SESSION_CONFIG, FAST_KEEP_ALIVE, type SessionConfig } from '../../yamux/config.ts'
import { OverloadDetector } from '../../yamux/overload-detector.ts'
import type { UpstreamLimits } from './settings.ts'

/**
 * The yamux session settings for this project's listeners (`native`) and for other implementations
 * (`foreign`).
 */
export interface TunnelSessionConfig {
  readonly native: SessionConfig
  readonly foreign: SessionConfig
}

/** How often the node measures each tunnel's RTT. */
const RTT_INTERVAL_MS = 30_000

export function buildTunnelSessionConfig(
  limits: UpstreamLimits,
  budget: ReceiveBudget,
  windowBytesMax: number,
): TunnelSessionConfig {
  const foreign = {
    ...DEFAULT_SESSION_CONFIG,
    role: 'server',
    acceptStreams: false,
    windowBytesMax,
    streamsMax: limits.maxStreamsPerTunnel,
    unackedMax: limits.maxUnackedStreams,
    bufferedBytesMax: limits.maxBufferedBytes,
    bufferedBytesName: 'upstream.limits.max_buffered_bytes',
    budget,
    peerHalfCloses: false,
    rttIntervalMs: RTT_INTERVAL_MS,
  } as const
  const native = {
    ...FAST_KEEP_ALIVE.server,
    peerHalfCloses: true,
    overload: new OverloadDetector(),
  }
  return { native: { ...foreign, ...native }, foreign }
}
