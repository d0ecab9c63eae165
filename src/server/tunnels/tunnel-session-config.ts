import type { HeldBudget } from '../../std/held-budget.ts'
import {
  DEFAULT_SESSION_CONFIG,
  WATCHFUL_KEEP_ALIVE,
  type SessionConfig,
} from '../../yamux/config.ts'
import { Strain } from '../../yamux/strain.ts'
import type { UpstreamLimits } from './settings.ts'

/**
 * The yamux session settings for this project's listeners (`native`) and for other implementations
 * (`foreign`).
 */
export interface TunnelSessionConfig {
  readonly own: SessionConfig
  readonly foreign: SessionConfig
}

/** How often the node measures each tunnel's RTT. */
const RTT_INTERVAL_MS = 30_000

export function tunnelSessionConfig(
  limits: UpstreamLimits,
  budget: HeldBudget,
  windowBytesMax: number,
): TunnelSessionConfig {
  const foreign = {
    ...DEFAULT_SESSION_CONFIG,
    role: 'server',
    acceptStreams: false,
    windowBytesMax,
    streamsMax: limits.maxStreamsPerTunnel,
    unackedMax: limits.maxUnackedStreams,
    heldBytesMax: limits.maxBufferedBytes,
    heldBytesName: 'upstream.limits.max_buffered_bytes',
    budget,
    peerHalfCloses: false,
    rttIntervalMs: RTT_INTERVAL_MS,
  } as const
  const own = { ...WATCHFUL_KEEP_ALIVE.server, peerHalfCloses: true, strain: new Strain() }
  return { own: { ...foreign, ...own }, foreign }
}
