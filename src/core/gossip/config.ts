import { assert } from '#std/assert.ts'
import { isIpAddress, parseHostPort } from '#std/host-port.ts'

/** Gossiper configuration. The defaults suit clusters of up to 100 nodes. */
export interface GossipConfig {
  /** The advertised IP address and port of this node. The caller must resolve hostnames first. */
  readonly address: string
  /**
   * The wall-clock time at process start. Orders successive processes that use the same node ID.
   */
  readonly generation: number
  /** The configured seed addresses or hostnames. The caller re-resolves them periodically. */
  readonly join: readonly string[]

  readonly intervalMs: number
  /**
   * The number of gossip exchanges per interval, evenly spaced. Doubling it halves the time that a
   * change takes to propagate.
   */
  readonly exchangesPerInterval: number
  /** The maximum packet size, including encryption overhead. */
  readonly packetBytesMax: number
  /** The encryption overhead per packet: nonce, authentication tag and key ID. */
  readonly packetOverheadBytes: number
  /** The maximum number of packets per response. Remaining changes wait for the next exchange. */
  readonly packetsPerAnswerMax: number
  /** The version lag at which this node switches from UDP gossip to a full state sync over TCP. */
  readonly syncVersionLagMin: number
  /** How long a smaller lag may persist before it also causes a sync. */
  readonly syncAfterLagMs: number
  readonly syncTimeoutMs: number
  readonly syncBytesMax: number

  /** The minimum heartbeat timeout, which applies to peers with regular heartbeats. */
  readonly unreachableAfterMinMs: number
  /** The maximum heartbeat timeout, which applies to peers with irregular heartbeats. */
  readonly unreachableAfterMaxMs: number
  /** How long an unreachable or departed node stays in the member list before it is removed. */
  readonly removeAfterMs: number
  /** The TTL of a dead node's tombstone. */
  readonly nodeTombstoneTtlMs: number
  /**
   * The TTL of a deleted key's tombstone. A peer that lags by more than this receives a full
   * snapshot.
   */
  readonly keyTombstoneTtlMs: number
  readonly rejoinIntervalMs: number
}

export const DEFAULT_GOSSIP_CONFIG = {
  intervalMs: 100,
  exchangesPerInterval: 2,
  packetBytesMax: 1_400,
  packetOverheadBytes: 0,
  packetsPerAnswerMax: 4,
  syncVersionLagMin: 2_000,
  syncAfterLagMs: 3_000,
  syncTimeoutMs: 3_000,
  syncBytesMax: 16 * 1_024 * 1_024,
  unreachableAfterMinMs: 4_000,
  unreachableAfterMaxMs: 10_000,
  removeAfterMs: 60_000,
  nodeTombstoneTtlMs: 3_600_000,
  keyTombstoneTtlMs: 30_000,
  rejoinIntervalMs: 1_000,
} as const satisfies Partial<GossipConfig>

/**
 * Limits on what peers can make this node store. They are part of the protocol, so all nodes use
 * the same values.
 */
export const NODE_ID_BYTES_MAX = 128
export const KEY_BYTES_MAX = 512
export const VALUE_BYTES_MAX = 256
export const NODES_MAX = 1_024
export const TOMBSTONES_MAX = 2_048
/** The maximum number of keys per node, including tombstones. */
export const ENTRIES_PER_NODE_MAX = 65_536

/**
 * The minimum packet payload size. It fits the header, one digest entry and the largest possible
 * key-value entry.
 */
const PACKET_BYTES_MIN = 1_100

/**
 * Validates the configuration. Uses assertions because the input comes from local code, not a peer.
 */
export function validateGossipConfig(config: GossipConfig): void {
  const payloadBytes = config.packetBytesMax - config.packetOverheadBytes
  assert(
    payloadBytes >= PACKET_BYTES_MIN,
    `the packet size must leave at least ${PACKET_BYTES_MIN} bytes for the payload`,
  )
  assert(isGossipAddress(config.address), 'the gossip address must be an IP address and port')
  assert(
    config.exchangesPerInterval >= 1 && config.intervalMs > 0,
    'the gossip interval and exchanges per interval must be positive',
  )
  assert(
    config.unreachableAfterMinMs <= config.unreachableAfterMaxMs,
    'unreachableAfterMinMs must not exceed unreachableAfterMaxMs',
  )
}

/**
 * Whether `text` is an IP address and port. Peers are identified and dialed by this string, so
 * hostnames are not allowed.
 */
export function isGossipAddress(text: string): boolean {
  const hostPort = parseHostPort(text)
  return hostPort !== undefined && hostPort.port > 0 && isIpAddress(hostPort.host)
}
