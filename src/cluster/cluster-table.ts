import { assert } from '../std/assert.ts'
import type { Random } from '../std/prng.ts'
import { OutlierEjection } from './outlier-ejection.ts'
import { EndpointNames } from './endpoint-names.ts'
import { HostClaims } from './host-claims.ts'
import { ListenerTable } from './listener-table.ts'
import { parseCount, parseNodeKey, type ClusterNode, type NodeStatus } from './node.ts'
import { forgetFact, newRecord, setFact, type NodeRecord } from './node-record.ts'
import { asRouteKey, type RouteKey } from './route-key.ts'
import { MarkedEndpoints } from './marked-endpoints.ts'
import { DisappearedEndpoints } from './disappeared-endpoints.ts'

export interface ClusterTableConfig {
  readonly disappearedMemoryMs: number
  readonly disappearedEndpointsMax: number
  /**
   * How long a node is ejected after its relay session failed. Doubles with each further failure.
   */
  readonly ejectMs: number
  readonly ejectMaxMs: number
}

export const DEFAULT_CLUSTER_TABLE: ClusterTableConfig = {
  disappearedMemoryMs: 2_000,
  disappearedEndpointsMax: 4_096,
  ejectMs: 1_000,
  ejectMaxMs: 30_000,
}

/** The functions that the table needs from its caller. */
export interface ClusterTableSources {
  readonly random: Random
  /** Requests and connections in flight from here to a node. */
  readonly inFlight: (nodeId: string) => number
}

/** Restricts the choice of a node. */
export interface NodeSearch {
  readonly triedNodes: ReadonlySet<string>
  /** Whether ejected nodes are excluded even when no other node is left. */
  readonly healthyOnly?: boolean
}

/** Hears of changes after they happened, and of some more than once. */
export interface ClusterTableWatcher {
  /** The status of a node, its address or whether it leaves may have changed. */
  nodeChanged(node: ClusterNode): void
  /** A node is no longer known. */
  nodeForgotten(id: string): void
  /** Whether an endpoint has an upstream on a reachable node may have changed. */
  endpointChanged(routeKey: RouteKey, isServed: boolean): void
}

const NOTHING_TRIED: NodeSearch = { triedNodes: new Set() }

const NO_NODES: ReadonlySet<ClusterNode> = new Set()

/**
 * The routing table: which node serves which endpoint.
 *
 *     nodes    n1 ─▶ reachable,   { shop: 2, wiki: 1 }         from gossip
 *              n2 ─▶ unreachable, { shop: 1 }
 *     owners   shop ─▶ n1, n2      wiki ─▶ n1                  the inverse
 *
 * The local node is listed but never chosen: the router tries local upstreams before the table, and
 * a request goes to another node at most once.
 */
export class ClusterTable {
  /**
   * Nodes whose relay session failed. A node that gossip reports as reachable again is no longer
   * ejected.
   */
  readonly ejections: OutlierEjection<string>
  /** Pairs of node and endpoint for which the node's upstreams could not reach their service. */
  private readonly declines: OutlierEjection<string>
  private readonly local: NodeRecord
  private readonly random: Random
  /** Requests and connections in flight from here to a node. */
  private readonly inFlight: (nodeId: string) => number
  private readonly nodesById = new Map<string, NodeRecord>()
  private readonly owners = new Map<RouteKey, Set<NodeRecord>>()
  /** The listeners of endpoints whose upstreams are not all alike. */
  readonly listeners = new ListenerTable({
    node: (id) => this.nodesById.get(id),
    owners: (routeKey) => this.owners.get(routeKey) ?? NO_NODES,
  })
  private readonly disappeared: DisappearedEndpoints
  /** The names of endpoints that are served or disappeared recently. */
  private readonly names = new EndpointNames()
  private readonly watchers: Partial<ClusterTableWatcher>[] = []
  private readonly hosts = new HostClaims()
  /** Endpoints that clients reach by TLS connections which pass through. */
  readonly tlsEndpoints = new MarkedEndpoints()
  /** Endpoints of which a node has only upstreams that serve no HTTP. */
  readonly tcpEndpoints = new MarkedEndpoints()
  /** For each network service, the network whose tunnels carry it: it has none of its own. */
  readonly networkOf = new Map<RouteKey, RouteKey>()

  constructor(
    localId: string,
    { random, inFlight }: ClusterTableSources,
    config = DEFAULT_CLUSTER_TABLE,
  ) {
    this.random = random
    this.inFlight = inFlight
    this.ejections = new OutlierEjection(config)
    this.declines = new OutlierEjection(config)
    const bounds = {
      rememberMs: config.disappearedMemoryMs,
      endpointsMax: config.disappearedEndpointsMax,
    }
    this.disappeared = new DisappearedEndpoints(bounds, (routeKey) => {
      if (this.owners.has(routeKey)) return
      this.names.remove(routeKey)
      this.listeners.forget(routeKey)
    })
    this.local = newRecord(localId, '')
    this.nodesById.set(localId, this.local)
  }

  get localNode(): ClusterNode {
    return this.local
  }

  /** Sets the address at which other nodes reach this one, once its gossip port is open. */
  settle(gossipAddress: string): void {
    this.local.gossipAddress = gossipAddress
  }

  watch(watcher: Partial<ClusterTableWatcher>): void {
    this.watchers.push(watcher)
  }

  /** All nodes, the local one first. */
  nodes(): Iterable<ClusterNode> {
    return this.nodesById.values()
  }

  /**
   * The number of nodes that upstreams can move to, including the local one unless it is leaving.
   */
  get stayingCount(): number {
    let count = 0
    for (const { status, isLeaving, isWorker } of this.nodesById.values()) {
      if (status === 'reachable' && !isLeaving && !isWorker) count += 1
    }
    return count
  }

  /** How many endpoints have an upstream on a node that can be reached. */
  get endpointCount(): number {
    let count = 0
    for (const routeKey of this.owners.keys()) count += Number(this.isServed(routeKey))
    return count
  }

  node(id: string): ClusterNode | undefined {
    return this.nodesById.get(id)
  }

  /** The reachable nodes with an upstream of the endpoint, the local one included. */
  servedBy(routeKey: RouteKey): readonly ClusterNode[] {
    return [...(this.owners.get(routeKey) ?? [])].filter(({ status }) => status === 'reachable')
  }

  /** False only if the endpoint has upstreams, and all have said that they read no HTTP. */
  mayServeHttp(routeKey: RouteKey): boolean {
    const nodes = this.servedBy(routeKey)
    const marks = [this.tcpEndpoints, this.tlsEndpoints]
    const isMarked = ({ id }: ClusterNode): boolean => marks.some((mark) => mark.isAt(id, routeKey))
    return nodes.length === 0 || !nodes.every(isMarked)
  }

  /** The tunnels of a node, as this one knows them. */
  tunnelCountOf({ endpoints }: ClusterNode): number {
    let total = 0
    for (const [routeKey, count] of endpoints) if (!this.networkOf.has(routeKey)) total += count
    return total
  }

  /** Nodes that can take a request for the endpoint now; never the local one. */
  candidates(routeKey: RouteKey): readonly ClusterNode[] {
    const owners = this.owners.get(routeKey)
    return owners === undefined ? [] : [...owners].filter((node) => this.isOpen(node))
  }

  /**
   * The node to relay to. Two candidates are drawn, weighted by their number of upstreams; the one
   * with fewer requests in flight per upstream wins (Mitzenmacher's power of two choices).
   * `triedNodes` failed already. Leaving nodes are chosen only when no other is left, and so are
   * ejected ones unless `healthyOnly` excludes them. Other workers of this node come first.
   */
  choose(
    routeKey: RouteKey,
    nowMs: number,
    { triedNodes, healthyOnly = false }: NodeSearch = NOTHING_TRIED,
  ): ClusterNode | undefined {
    const untried = this.candidates(routeKey).filter((node) => !triedNodes.has(node.id))
    const sound = untried.filter((node) => this.isSound(node.id, routeKey, nowMs))
    const able = sound.length > 0 || healthyOnly ? sound : untried
    const staying = able.filter((node) => !node.isLeaving)
    const candidates = nearest(staying.length > 0 ? staying : able)
    if (candidates.length < 2) return candidates[0]
    const first = this.draw(candidates, routeKey)
    const second = this.draw(
      candidates.filter((node) => node !== first),
      routeKey,
    )
    return this.loadOf(second, routeKey) < this.loadOf(first, routeKey) ? second : first
  }

  /** The node's upstreams could not reach their service: other nodes are preferred for a while. */
  serviceUnreachable(id: string, routeKey: RouteKey, nowMs: number): void {
    this.declines.failed(declineKey(id, routeKey), nowMs)
  }

  /**
   * The endpoint that a label of a host name refers to: the endpoint with exactly that id, else the
   * one with the id in lower case, else the only one that differs by case. Undefined if several
   * differ by case. A label that matches no endpoint is returned in lower case. `prefix` stands
   * before the label in the route keys.
   */
  endpointOfLabel(prefix: string, label: string, nowMs: number): string | undefined {
    const exact = asRouteKey(prefix + label)
    if (this.isKnown(exact, nowMs)) return label
    const lower = label.toLowerCase()
    if (lower !== label && this.isKnown(asRouteKey(prefix + lower), nowMs)) return lower
    let found: RouteKey | undefined
    for (const key of this.names.variantsOf(exact)) {
      if (!key.startsWith(prefix) || !this.isKnown(key, nowMs)) continue
      if (found !== undefined) return undefined
      found = key
    }
    return found === undefined ? lower : found.slice(prefix.length)
  }

  /** The endpoint for which a listener claims the host; `name` has the form of hostNameOf. */
  claimantOf(name: string): RouteKey | undefined {
    return this.hosts.find(name, (id) => this.nodesById.get(id)?.status === 'reachable')
  }

  /** The hosts that listeners claim: names and wildcards. */
  claimedHosts(): Iterable<string> {
    return this.hosts.hosts()
  }

  /** Other served ids that differ from this one by case only; `prefix` as above. */
  caseVariants(prefix: string, label: string): string[] {
    const key = asRouteKey(prefix + label)
    const lower = asRouteKey(prefix + label.toLowerCase())
    return [lower, ...this.names.variantsOf(key)]
      .filter((other) => other !== key && other.startsWith(prefix) && this.owners.has(other))
      .map((other) => other.slice(prefix.length))
  }

  /** Whether a request for an endpoint without upstreams should wait a moment for one. */
  disappearedRecently(routeKey: RouteKey, nowMs: number): boolean {
    return !this.isServed(routeKey) && this.disappeared.has(routeKey, nowMs)
  }

  /** A node became known. It replaces an earlier node with the same id. */
  joined(id: string, gossipAddress: string, nowMs: number): void {
    if (id === this.local.id) return
    this.expired(id, nowMs)
    this.nodesById.set(id, newRecord(id, gossipAddress))
  }

  /** Another worker of this node serves, and takes relay sessions at the socket `path`. */
  workerJoined(id: string, path: string): void {
    this.nodesById.set(id, newRecord(id, path, true))
  }

  reachable(id: string): void {
    const node = this.setStatus(id, 'reachable')
    this.ejections.recovered(id)
    for (const routeKey of node?.endpoints.keys() ?? []) this.tellOf(routeKey)
  }

  unreachable(id: string, nowMs: number): void {
    const node = this.setStatus(id, 'unreachable')
    for (const routeKey of node?.endpoints.keys() ?? []) this.noteIfDisappeared(routeKey, nowMs)
  }

  left(id: string, nowMs: number): void {
    const node = this.setStatus(id, 'left')
    if (node !== undefined) this.clearEndpoints(node, nowMs)
  }

  /** A node is forgotten. */
  expired(id: string, nowMs: number): void {
    const node = this.nodesById.get(id)
    if (node === undefined || node === this.local) return
    this.clearEndpoints(node, nowMs)
    this.nodesById.delete(id)
    this.ejections.recovered(id)
    for (const watcher of this.watchers) watcher.nodeForgotten?.(id)
  }

  /** A node set one of its keys; the local node reports its own keys here, too. */
  upserted(id: string, key: string, value: string, nowMs: number): void {
    const node = this.nodesById.get(id)
    if (node === undefined || node.status === 'left') return
    const parsed = parseNodeKey(key)
    if (parsed.kind === 'endpoint') this.setCount(node, parsed.routeKey, parseCount(value), nowMs)
    else if (parsed.kind === 'host') this.hosts.set(id, parsed.host, asRouteKey(value))
    else if (parsed.kind === 'tls') this.tlsEndpoints.add(id, parsed.routeKey)
    else if (parsed.kind === 'tcp') this.tcpEndpoints.add(id, parsed.routeKey)
    else if (parsed.kind === 'listener') this.listeners.upserted(id, parsed, value)
    else {
      setFact(node, parsed.kind, value)
      this.nodeChanged(node)
    }
  }

  deleted(id: string, key: string, nowMs: number): void {
    const node = this.nodesById.get(id)
    if (node === undefined) return
    const parsed = parseNodeKey(key)
    if (parsed.kind === 'endpoint') this.setCount(node, parsed.routeKey, 0, nowMs)
    else if (parsed.kind === 'host') this.hosts.delete(id, parsed.host)
    else if (parsed.kind === 'tls') this.tlsEndpoints.delete(id, parsed.routeKey)
    else if (parsed.kind === 'tcp') this.tcpEndpoints.delete(id, parsed.routeKey)
    else if (parsed.kind === 'listener') this.listeners.deleted(id, parsed)
    else forgetFact(node, parsed.kind)
  }

  private isOpen(node: NodeRecord): boolean {
    return node !== this.local && node.status === 'reachable'
  }

  private isSound(id: string, routeKey: RouteKey, nowMs: number): boolean {
    if (this.ejections.isEjected(id, nowMs)) return false
    return !this.declines.isEjected(declineKey(id, routeKey), nowMs)
  }

  private draw(candidates: readonly ClusterNode[], routeKey: RouteKey): ClusterNode {
    const total = candidates.reduce((sum, node) => sum + weightOf(node, routeKey), 0)
    let at = this.random() * total
    for (const node of candidates) {
      at -= weightOf(node, routeKey)
      if (at < 0) return node
    }
    return candidates.at(-1) as ClusterNode
  }

  private loadOf(node: ClusterNode, routeKey: RouteKey): number {
    return (this.inFlight(node.id) + 1) / weightOf(node, routeKey)
  }

  private setStatus(id: string, status: NodeStatus): NodeRecord | undefined {
    const node = this.nodesById.get(id)
    if (node === undefined || node === this.local || node.status === 'left') return undefined
    node.status = status
    this.nodeChanged(node)
    return node
  }

  private setCount(node: NodeRecord, routeKey: RouteKey, count: number, nowMs: number): void {
    if (count > 0) {
      node.endpoints.set(routeKey, count)
      const owners = this.owners.get(routeKey) ?? new Set()
      this.owners.set(routeKey, owners.add(node))
      this.names.add(routeKey)
      this.disappeared.appeared(routeKey)
      this.tellOf(routeKey)
    } else if (node.endpoints.delete(routeKey)) {
      const owners = this.owners.get(routeKey)
      assert(owners?.delete(node) === true, 'owners mirror the endpoints of nodes')
      if (owners.size === 0) this.owners.delete(routeKey)
      this.noteIfDisappeared(routeKey, nowMs)
    }
    this.listeners.changed(routeKey)
  }

  private noteIfDisappeared(routeKey: RouteKey, nowMs: number): void {
    if (this.isServed(routeKey)) return
    this.disappeared.disappeared(routeKey, nowMs)
    this.tellOf(routeKey)
  }

  private tellOf(routeKey: RouteKey): void {
    const isServed = this.isServed(routeKey)
    for (const watcher of this.watchers) watcher.endpointChanged?.(routeKey, isServed)
  }

  private nodeChanged(node: ClusterNode): void {
    this.listeners.nodesChanged()
    for (const watcher of this.watchers) watcher.nodeChanged?.(node)
  }

  private isKnown(routeKey: RouteKey, nowMs: number): boolean {
    return this.isServed(routeKey) || this.disappeared.has(routeKey, nowMs)
  }

  private isServed(routeKey: RouteKey): boolean {
    for (const { status } of this.owners.get(routeKey) ?? NO_NODES) {
      if (status === 'reachable') return true
    }
    return false
  }

  private clearEndpoints(node: NodeRecord, nowMs: number): void {
    this.hosts.clear(node.id)
    this.tlsEndpoints.clear(node.id)
    this.tcpEndpoints.clear(node.id)
    for (const routeKey of node.endpoints.keys()) this.setCount(node, routeKey, 0, nowMs)
    this.listeners.cleared(node.id)
  }
}

function nearest(nodes: readonly ClusterNode[]): readonly ClusterNode[] {
  const workers = nodes.filter(({ isWorker }) => isWorker)
  return workers.length > 0 ? workers : nodes
}

function declineKey(id: string, routeKey: RouteKey): string {
  return `${id}\n${routeKey}`
}

function weightOf(node: ClusterNode, routeKey: RouteKey): number {
  return node.endpoints.get(routeKey) ?? 0
}
