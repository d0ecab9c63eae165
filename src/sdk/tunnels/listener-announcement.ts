import { randomBytes } from 'node:crypto'
import { hostname } from 'node:os'
import { NO_AFFINITY, type AffinityMode } from '#core/protocol/affinity-mode.ts'
import { serializeAgentAnnouncement } from '#core/protocol/agent-announcement.ts'
import {
  DEFAULT_BALANCING,
  type ListenerBalancingOptions,
} from '#core/protocol/listener-balancing.ts'
import type { AgentFeature } from '#core/protocol/features.ts'
import { VERSION } from '#std/version.ts'

/** The features that every tunnel announces. */
const TUNNEL_FEATURES: readonly AgentFeature[] = [
  'moves-first',
  'ends-in-order',
  'failure-reasons',
  'notices',
  'renews-token',
  'signals',
  'outage-reports',
  'renews-on-request',
]

export interface AnnouncementOptions {
  /** An ID from `newListenerId`. Default: a new one. */
  readonly listenerId?: string | undefined
  /** Features to announce in addition to TUNNEL_FEATURES. */
  readonly features?: readonly AgentFeature[] | undefined
  /** The listener's display name. Default: the host name. */
  readonly name?: string | undefined
  readonly labels?: ReadonlyMap<string, string>
  /** The session affinity mode. Default: none. */
  readonly affinity?: AffinityMode | undefined
  /** Weight and priority. Default: DEFAULT_BALANCING. */
  readonly balancing?: ListenerBalancingOptions | undefined
  /** The listener's response timeout. */
  readonly timeoutMs?: number | undefined
  /** When a share found its name free, as Unix time on a node. The latest claim wins. */
  readonly claimedAtMs?: number | undefined
  /**
   * How long tunnels keep their streams open while a node is unresponsive. 0 disables this on both
   * the listener and the nodes.
   */
  readonly outageTimeoutMs?: number | undefined
}

/**
 * Generates a random listener ID. Session affinity is tied to this ID, so keep it for as long as
 * the service keeps its sessions.
 */
export function newListenerId(): string {
  return randomBytes(16).toString('hex')
}

/** Builds the handshake headers that announce a listener to nodes. */
export function buildAnnouncementHeaders(
  options: AnnouncementOptions = {},
): Readonly<Record<string, string>> {
  const { features = [], name = hostname(), labels = new Map(), affinity = NO_AFFINITY } = options
  const { listenerId = newListenerId(), balancing = DEFAULT_BALANCING } = options
  const outageFeatures = options.outageTimeoutMs === 0 ? [] : (['outlasts-outages'] as const)
  return serializeAgentAnnouncement({
    listenerId,
    name,
    version: VERSION,
    platform: `${process.platform}-${process.arch}`,
    features: new Set([...TUNNEL_FEATURES, ...outageFeatures, ...features]),
    labels,
    affinity,
    timeoutMs: options.timeoutMs,
    claimedAtMs: options.claimedAtMs,
    ...balancing,
  })
}
