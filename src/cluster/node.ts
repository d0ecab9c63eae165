import { asRouteKey, type RouteKey } from './route-key.ts'

/** The status of a node in gossip. Only reachable nodes are routed to. */
export type NodeStatus = 'reachable' | 'unreachable' | 'left'

// The gossip keys of a node. A new fact is a new key: older nodes store it, pass it on and do not
// read it. The value of a known key keeps its form.

export const PROXY_ADDRESS_KEY = 'proxy_addr'
export const ADMIN_ADDRESS_KEY = 'admin_addr'
/** Set by nodes whose admin port speaks TLS. */
export const ADMIN_TLS_KEY = 'admin_tls'
/** The newest version of the preamble that the node reads; without this key, version 1. */
export const RELAY_VERSION_KEY = 'relay_version'
/** The features of the node, separated by spaces (protocol/features.ts). */
export const FEATURES_KEY = 'features'
/** The features that do not fit into the value of FEATURES_KEY. Nodes of 0.3.0 do not read it. */
export const LATER_FEATURES_KEY = 'later_features'
/** Set by a node that was told to stop: it serves its upstreams and accepts no new ones. */
export const LEAVING_KEY = 'leaving'
/** A digest of the shared records that the node holds, and the counter of the newest one. */
export const RECORDS_KEY = 'records'
/** A digest of the records of all kinds that RECORDS_KEY leaves out; only if the node has any. */
export const LATER_RECORDS_KEY = 'later_records'
/** Whether the node wants upstreams of nodes that have more; see Rebalancer. */
export const SEEKS_UPSTREAMS_KEY = 'seeks_upstreams'
/** Its value is the endpoint's number of upstreams. */
const ENDPOINT_PREFIX = 'endpoint:'
const HOST_PREFIX = 'host:'
const TLS_PREFIX = 'tls:'
const TCP_PREFIX = 'tcp:'
const LISTENER_PREFIX = 'listener:'
/** The id of a listener: 32 hexadecimal digits. */
const LISTENER_KEY = /^listener:([0-9a-f]{32}):(.+)$/s

export function endpointKey(routeKey: RouteKey): string {
  return ENDPOINT_PREFIX + routeKey
}

/** The key of a host that a listener claims; its value is the route key that the host leads to. */
export function hostKey(host: string): string {
  return HOST_PREFIX + host
}

/** The key of an endpoint whose service has TLS of its own: TLS connections pass through. */
export function tlsKey(routeKey: RouteKey): string {
  return TLS_PREFIX + routeKey
}

/** The key of an endpoint whose upstreams at the node have all announced that they are TCP. */
export function tcpKey(routeKey: RouteKey): string {
  return TCP_PREFIX + routeKey
}

/**
 * The key of a listener whose endpoint has affinity or routes; its value says what the listener
 * asks for (listener-traits.ts).
 */
export function listenerKey({ routeKey, listenerId }: ListenerName): string {
  return `${LISTENER_PREFIX}${listenerId}:${routeKey}`
}

/** A listener of an endpoint. */
export interface ListenerName {
  readonly routeKey: RouteKey
  readonly listenerId: string
}

/**
 * A node, this one or another, and the endpoints whose upstreams it holds. Where a node has several
 * worker processes, each sees the others as nodes of their own.
 */
export interface ClusterNode {
  readonly id: string
  /** It is another worker of this node: nearer than any other node, and unknown to those. */
  readonly isWorker: boolean
  readonly gossipAddress: string
  readonly status: NodeStatus
  /** '' until the node has announced it. */
  readonly proxyAddress: string
  readonly adminAddress: string
  readonly adminTls: boolean
  /** The newest version of the preamble that the node reads. */
  readonly relayVersion: number
  /** The features that it announced. New messages are sent only to nodes that announced them. */
  readonly features: ReadonlySet<string>
  /** Whether it was told to stop. Other nodes are preferred. */
  readonly isLeaving: boolean
  /** A digest of the shared records that it holds; '' if it shares none. */
  readonly records: string
  /** A digest of its records of the kinds of later releases; '' if it holds none. */
  readonly laterRecords: string
  /** Whether nodes with more upstreams should send some here. */
  readonly seeksUpstreams: boolean
  /** Route key → number of upstreams connected there, always at least 1. */
  readonly endpoints: ReadonlyMap<RouteKey, number>
}

/** The status for operators. A node that announced its leave and then fell silent was not lost. */
export function reportedStatus({ status, isLeaving }: ClusterNode): NodeStatus {
  return status === 'unreachable' && isLeaving ? 'left' : status
}

const KINDS = {
  [PROXY_ADDRESS_KEY]: 'proxy-address',
  [ADMIN_ADDRESS_KEY]: 'admin-address',
  [ADMIN_TLS_KEY]: 'admin-tls',
  [RELAY_VERSION_KEY]: 'relay-version',
  [FEATURES_KEY]: 'features',
  [LATER_FEATURES_KEY]: 'later-features',
  [LEAVING_KEY]: 'leaving',
  [RECORDS_KEY]: 'records',
  [LATER_RECORDS_KEY]: 'later-records',
  [SEEKS_UPSTREAMS_KEY]: 'seeks-upstreams',
} as const

type KeyKind = (typeof KINDS)[keyof typeof KINDS]

/** A parsed key of a node. Unknown keys come from later versions and are ignored. */
export type NodeKey =
  | { readonly kind: 'endpoint' | 'tls' | 'tcp'; readonly routeKey: RouteKey }
  | { readonly kind: 'host'; readonly host: string }
  | ({ readonly kind: 'listener' } & ListenerName)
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
  if (key.startsWith(LISTENER_PREFIX)) {
    const [, listenerId, routeKey] = LISTENER_KEY.exec(key) ?? []
    if (listenerId === undefined || routeKey === undefined) return { kind: 'unknown' }
    return { kind: 'listener', listenerId, routeKey: asRouteKey(routeKey) }
  }
  return { kind: Object.hasOwn(KINDS, key) ? KINDS[key as keyof typeof KINDS] : 'unknown' }
}

/** An upstream count as peers write it; 0 if malformed, so that the endpoint is not advertised. */
export function parseCount(value: string): number {
  return /^[1-9]\d{0,8}$/.test(value) ? Number(value) : 0
}

/** The default for nodes that announce no version, or a malformed one: all nodes read it. */
export const FIRST_RELAY_VERSION = 1

export function parseRelayVersion(value: string): number {
  return /^[1-9]\d?$/.test(value) ? Number(value) : FIRST_RELAY_VERSION
}

/** Features as peers write them; none if malformed. */
export function parseFeatures(value: string): ReadonlySet<string> {
  const names = value.split(' ')
  return new Set(names.every((name) => /^[a-z][a-z0-9-]{0,31}$/.test(name)) ? names : [])
}
