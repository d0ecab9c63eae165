import { asRouteKey, type RouteKey } from './route-key.ts'

/** A node's membership status. Requests are routed only to reachable nodes. */
export type NodeStatus = 'reachable' | 'unreachable' | 'left'

// The gossip keys that a node advertises. Always add new data under a new key: older nodes store
// and forward unknown keys without interpreting them. Never change the value format of an existing
// key.

export const PROXY_ADDRESS_KEY = 'proxy_addr'
export const ADMIN_ADDRESS_KEY = 'admin_addr'
/** Gossip key set by nodes whose admin port uses TLS. */
export const ADMIN_TLS_KEY = 'admin_tls'
/**
 * Gossip key for the highest version of the node-to-node relay preamble that the node supports.
 * Defaults to 1.
 */
export const RELAY_VERSION_KEY = 'relay_version'
/** Gossip key for the node's features, separated by spaces (see core/protocol/features.ts). */
export const FEATURES_KEY = 'features'
/** Overflow key for features that do not fit under FEATURES_KEY. */
export const EXTRA_FEATURES_KEY = 'later_features'
/** Gossip key set by a draining node, which still serves its upstreams but accepts no new ones. */
export const DRAINING_KEY = 'leaving'
/**
 * Gossip key for a digest of the node's replicated records, plus the version counter of the newest
 * record.
 */
export const RECORDS_DIGEST_KEY = 'records'
/**
 * Gossip key for the digest of record kinds added in newer releases, which RECORDS_DIGEST_KEY does
 * not cover. Set only if the node has such records.
 */
export const EXTENDED_RECORDS_DIGEST_KEY = 'later_records'
/**
 * Gossip key set by an underloaded node to ask its peers to shed upstream connections. See
 * Rebalancer.
 */
export const WANTS_UPSTREAMS_KEY = 'seeks_upstreams'
/** Gossip key that is `true` while a node reserves endpoint names for accounts. */
export const SHARING_KEY = 'sharing'
/** Prefix of the keys whose value is an endpoint's upstream count. */
const ENDPOINT_PREFIX = 'endpoint:'
const HOST_PREFIX = 'host:'
const TLS_PREFIX = 'tls:'
const TCP_PREFIX = 'tcp:'
const RESTART_PREFIX = 'restart:'
const LISTENER_PREFIX = 'listener:'
/** Matches `listener:<listener ID>:<route key>`. A listener ID is 32 hex digits. */
const LISTENER_KEY_PATTERN = /^listener:([0-9a-f]{32}):(.+)$/s

export function endpointKey(routeKey: RouteKey): string {
  return ENDPOINT_PREFIX + routeKey
}

/**
 * Returns the gossip key for a claimed hostname. Its value is the route key that serves the host.
 */
export function hostKey(host: string): string {
  return HOST_PREFIX + host
}

/** Returns the gossip key that marks an endpoint as TLS passthrough. */
export function tlsKey(routeKey: RouteKey): string {
  return TLS_PREFIX + routeKey
}

/** Returns the gossip key that marks all of a node's upstreams for an endpoint as TCP. */
export function tcpKey(routeKey: RouteKey): string {
  return TCP_PREFIX + routeKey
}

/**
 * Returns the gossip key for a listener whose endpoint uses session affinity or routing rules. Its
 * value holds the listener's routing options (see listener-traits.ts).
 */
export function listenerKey({ routeKey, listenerId }: ListenerRef): string {
  return `${LISTENER_PREFIX}${listenerId}:${routeKey}`
}

/**
 * Returns the gossip key that makes nodes hold an endpoint's requests during a restart. Its value
 * is a Unix time in ms, which only serves to tell one restart from the next.
 */
export function restartKey(routeKey: RouteKey): string {
  return RESTART_PREFIX + routeKey
}

/** Identifies one listener of an endpoint. */
export interface ListenerRef {
  readonly routeKey: RouteKey
  readonly listenerId: string
}

/**
 * A local or remote node and the endpoints that it has upstreams for. If a node runs several worker
 * processes, each worker sees the others as separate nodes.
 */
export interface ClusterNode {
  readonly id: string
  /**
   * True for another worker of the local node. Routing prefers local workers over remote nodes.
   * Remote nodes do not see individual workers.
   */
  readonly isWorker: boolean
  readonly gossipAddress: string
  readonly status: NodeStatus
  /** Empty until the node has advertised its proxy address. */
  readonly proxyAddress: string
  readonly adminAddress: string
  readonly adminTls: boolean
  /** The highest relay preamble version that the node supports. */
  readonly relayVersion: number
  /**
   * The features that the node advertises. Newer message types are sent only to nodes that
   * advertise support for them.
   */
  readonly features: ReadonlySet<string>
  /** Whether the node is shutting down, in which case other nodes are preferred. */
  readonly isLeaving: boolean
  /** A digest of the node's replicated records, or '' if it does not replicate records. */
  readonly records: string
  /**
   * A digest of the newer record kinds that `records` does not cover, or '' if the node has no such
   * records.
   */
  readonly extendedRecordsDigest: string
  /** Whether this node is underloaded and is asking its peers to shed upstream connections. */
  readonly wantsUpstreams: boolean
  /** Whether the node reserves endpoint names for accounts. */
  readonly isSharingEnabled: boolean
  /** Maps each route key to the node's upstream count, which is always at least 1. */
  readonly endpoints: ReadonlyMap<RouteKey, number>
}

/**
 * Returns the status shown to operators. A node that became unreachable after announcing its
 * shutdown is reported as `left`, not as failed.
 */
export function getReportedStatus({ status, isLeaving }: ClusterNode): NodeStatus {
  return status === 'unreachable' && isLeaving ? 'left' : status
}

/** The feature that arrived in 1.2.0, the oldest release that is accepted as a peer. */
export const BASELINE_FEATURE = 'later-tenant-cutoffs'

/**
 * Whether a node has announced itself as a supported release. Until its gossip arrives, any peer
 * has no features, and must not be called or counted.
 */
export function hasAnnounced({ features }: Pick<ClusterNode, 'features'>): boolean {
  return features.has(BASELINE_FEATURE)
}

/**
 * Whether a node runs a release before 1.2.0. Every release publishes its features before its proxy
 * address, so a peer that is still starting is never misjudged.
 */
export function isOutdated(node: ClusterNode): boolean {
  return node.proxyAddress !== '' && !hasAnnounced(node)
}

const KIND_BY_KEY = {
  [PROXY_ADDRESS_KEY]: 'proxy-address',
  [ADMIN_ADDRESS_KEY]: 'admin-address',
  [ADMIN_TLS_KEY]: 'admin-tls',
  [RELAY_VERSION_KEY]: 'relay-version',
  [FEATURES_KEY]: 'features',
  [EXTRA_FEATURES_KEY]: 'later-features',
  [DRAINING_KEY]: 'leaving',
  [RECORDS_DIGEST_KEY]: 'records',
  [EXTENDED_RECORDS_DIGEST_KEY]: 'later-records',
  [WANTS_UPSTREAMS_KEY]: 'seeks-upstreams',
  [SHARING_KEY]: 'sharing',
} as const

type KeyKind = (typeof KIND_BY_KEY)[keyof typeof KIND_BY_KEY]

/** A parsed gossip key. Unknown keys come from newer releases and are ignored. */
export type NodeKey =
  | { readonly kind: 'endpoint' | 'tls' | 'tcp' | 'restart'; readonly routeKey: RouteKey }
  | { readonly kind: 'host'; readonly host: string }
  | ({ readonly kind: 'listener' } & ListenerRef)
  | { readonly kind: KeyKind | 'unknown' }

export function parseNodeKey(key: string): NodeKey {
  if (key.startsWith(ENDPOINT_PREFIX)) {
    return { kind: 'endpoint', routeKey: asRouteKey(key.slice(ENDPOINT_PREFIX.length)) }
  }
  if (key.startsWith(HOST_PREFIX)) return { kind: 'host', host: key.slice(HOST_PREFIX.length) }
  if (key.startsWith(TLS_PREFIX)) {
    return { kind: 'tls', routeKey: asRouteKey(key.slice(TLS_PREFIX.length)) }
  }
  if (key.startsWith(TCP_PREFIX)) {
    return { kind: 'tcp', routeKey: asRouteKey(key.slice(TCP_PREFIX.length)) }
  }
  if (key.startsWith(RESTART_PREFIX)) {
    return { kind: 'restart', routeKey: asRouteKey(key.slice(RESTART_PREFIX.length)) }
  }
  if (key.startsWith(LISTENER_PREFIX)) {
    const [, listenerId, routeKey] = LISTENER_KEY_PATTERN.exec(key) ?? []
    if (listenerId === undefined || routeKey === undefined) return { kind: 'unknown' }
    return { kind: 'listener', listenerId, routeKey: asRouteKey(routeKey) }
  }
  return {
    kind: Object.hasOwn(KIND_BY_KEY, key)
      ? KIND_BY_KEY[key as keyof typeof KIND_BY_KEY]
      : 'unknown',
  }
}

/**
 * Parses an advertised upstream count. Returns 0 if malformed, so the endpoint counts as not
 * served.
 */
export function parseCount(value: string): number {
  return /^[1-9]\d{0,8}$/.test(value) ? Number(value) : 0
}

/**
 * The relay protocol version that all nodes support. Used as the default if a node's advertised
 * version is missing or malformed.
 */
export const FIRST_RELAY_VERSION = 1

export function parseRelayVersion(value: string): number {
  return /^[1-9]\d?$/.test(value) ? Number(value) : FIRST_RELAY_VERSION
}

/** Parses an advertised feature list. Returns an empty set if it is malformed. */
export function parseFeatures(value: string): ReadonlySet<string> {
  const names = value.split(' ')
  return new Set(names.every((name) => /^[a-z][a-z0-9-]{0,31}$/.test(name)) ? names : [])
}
