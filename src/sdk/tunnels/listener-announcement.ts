import { randomBytes } from 'node:crypto'
import { hostname } from 'node:os'
import { NO_AFFINITY, type AffinityMode } from '../../protocol/affinity-mode.ts'
import { serializeAgent } from '../../protocol/agent-announcement.ts'
import { DEFAULT_SHARE, type ListenerShare } from '../../protocol/listener-share.ts'
import type { AgentFeature } from '../../protocol/features.ts'
import { VERSION } from '../../std/version.ts'

/** The features of every tunnel of this project. */
const TUNNEL_FEATURES: readonly AgentFeature[] = [
  'moves-first',
  'ends-in-order',
  'failure-reasons',
  'notices',
  'renews-token',
]

export interface AnnouncementOptions {
  /** As newListenerId makes them. Default: a new one. */
  readonly listenerId?: string | undefined
  /** The features of the program, in addition to those of every tunnel. */
  readonly features?: readonly AgentFeature[] | undefined
  /** Default: the name of the host. */
  readonly name?: string | undefined
  readonly labels?: ReadonlyMap<string, string>
  /** Default: none. */
  readonly affinity?: AffinityMode | undefined
  /** Default: the same part of the requests as other listeners have. */
  readonly share?: ListenerShare | undefined
  /** How long the listener waits for a response of its service. */
  readonly timeoutMs?: number | undefined
  /** That of its tunnels. With 0, nodes keep no streams for it either. */
  readonly outageTimeoutMs?: number | undefined
}

/** Names a listener to the nodes, for as long as its service keeps its sessions. */
export function newListenerId(): string {
  return randomBytes(16).toString('hex')
}

/** The announcement of a listener to nodes, as fields of its handshakes. */
export function listenerAnnouncement(
  options: AnnouncementOptions = {},
): Readonly<Record<string, string>> {
  const { features = [], name = hostname(), labels = new Map(), affinity = NO_AFFINITY } = options
  const { listenerId = newListenerId(), share = DEFAULT_SHARE } = options
  const outages = options.outageTimeoutMs === 0 ? [] : (['outlasts-outages'] as const)
  return serializeAgent({
    listenerId,
    name,
    version: VERSION,
    platform: `${process.platform}-${process.arch}`,
    features: new Set([...TUNNEL_FEATURES, ...outages, ...features]),
    labels,
    affinity,
    timeoutMs: options.timeoutMs,
    ...share,
  })
}
