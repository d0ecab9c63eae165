import { isSlowKeepAlive } from '#core/protocol/idle-keep-alive.ts'
import {
  DEFAULT_SESSION_CONFIG,
  FAST_KEEP_ALIVE,
  OUTAGE_TIMEOUT_MS,
  type SessionConfig,
} from '#core/yamux/config.ts'
import type { OverloadDetector } from '#core/yamux/overload-detector.ts'
import { CLIENT_BUDGET } from '#io/mux/client-budget.ts'
import type { HandshakeInfo } from './handshake-info.ts'
import type { ListenerTunnelOptions } from './listener-tunnel-options.ts'

/** Builds a tunnel's yamux settings from the listener's options and the handshake response. */
export function buildListenerSessionConfig(
  options: ListenerTunnelOptions,
  { node, features, keepAliveMs = options.keepAliveMs }: HandshakeInfo,
  overload: OverloadDetector,
): SessionConfig {
  // A node without the `outlasts-outages` feature closes unresponsive tunnels itself, so
  // keeping the streams open during an outage would be pointless. The Go Piko sends no node ID.
  const survivesOutages = node === undefined || features.has('outlasts-outages')
  return {
    overload,
    ...DEFAULT_SESSION_CONFIG,
    ...FAST_KEEP_ALIVE.listener,
    budget: CLIENT_BUDGET,
    budgetName: "the listener's memory budget",
    role: 'client',
    acceptStreams: true,
    peerOpensStreamsForClients: true,
    windowBytesMax: options.windowBytesMax ?? DEFAULT_SESSION_CONFIG.windowBytesMax,
    idleKeepAliveIntervalMs: isSlowKeepAlive(keepAliveMs) ? keepAliveMs : undefined,
    outageTimeoutMs: survivesOutages ? (options.outageTimeoutMs ?? OUTAGE_TIMEOUT_MS.default) : 0,
    peerSupportsResetText: features.has('failure-reasons'),
    peerSupportsResetCodes: features.has('reset-codes'),
    peerReportsOutages: features.has('outage-reports'),
    peerSupportsSignals: features.has('signals'),
  }
}
