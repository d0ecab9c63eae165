import { assert } from '#std/assert.ts'
import type { Random } from '#std/prng.ts'
import { OutlierEjection } from './outlier-ejection.ts'
import { EndpointNames } from './endpoint-names.ts'
import { HostClaims } from './host-claims.ts'
import { ListenerTable } from './listener-table.ts'
import { parseCount, parseNodeKey, type ClusterNode, type NodeStatus } from './node.ts'
import { resetAttribute, createNodeRecord, setAttribute, type NodeRecord } from './node-record.ts'
import { asRouteKey, type RouteKey } from './route-key.ts'
import { FlaggedEndpoints } from './flagged-endpoints.ts'
import { DisappearedEndpoints } from './disappeared-endpoints.ts'

export interface ClusterTableConfig {
  readonly disappearedEndpointTtlMs: number
  readonly disappearedEndpointsMax: number
  /**
   * How long a node is ejected after its relay session fails. Doubles with each consecutive
   * failure.
   */
  readonly baseEjectionTimeMs: number
  readonly ejectionTimeMaxMs: number
}

export const DEFAULT_CLUSTER_TABLE_CONFIG: ClusterTableConfig = {
  disappearedEndpointTtlMs: 2_000,
  disappearedEndpointsMax: 4_096,
  baseEjectionTimeMs: 1_000,
  ejectionTimeMaxMs: 30_000,
}

/** How long, and for how many endpoints, requests are held while an agent or node restarts. */
export const RESTART_HOLD = { ttlMs: 15_000, endpointsMax: 10_000 } as const

/** Dependencies that the caller injects into the table. */
export interface ClusterTableDependencies {
  readonly random: Random
  /** Returns the number of in-flight requests and connections from the local node to a peer. */
  readonly getInFlightCount: (nodeId: string) => number
}

/** Constraints on node selection. */
export interface NodeConstraints {
  readonly triedNodes: ReadonlySet<string>
  /** If true, ejected nodes are never selected, not even as a last resort. */
  readonly healthyOnly?: boolean
}

/** Notified after the table changes. The same change may be reported more than once. */
export interface ClusterTableWatcher {
  /** Called when a node's status, address or `isLeaving` flag may have changed. */
  nodeChanged(node: ClusterNode): void
  /** Called when a node is removed from the table. */
  nodeRemoved(id: string): void
  /** Called when an endpoint may have become available or unavailable. */
  endpointChanged(routeKey: RouteKey, isServed: boolean): void
}

/** Returns whether a node's upstreams for an endpoint may be used. */
export type RouteFilter = (node: ClusterNode, routeKey: RouteKey) => boolean

const NO_CONSTRAINTS: NodeConstraints = { triedNodes: new Set() }

const NO_NODES: ReadonlySet<ClusterNode> = new Set()

/**
 * The routing table, which tracks the endpoints that each node serves.
 *
 *     nodes    n1 ─▶ reachable,   { shop: 2, wiki: 1 }         from gossip
 *              n2 ─▶ unreachable, { shop: 1 }
 *     index    shop ─▶ n1, n2      wiki ─▶ n1                  nodesByEndpoint
 *
 * The local node is listed but never selected. The router tries local upstreams before it consults
 * the table, and a request is relayed over at most one hop.
 */
export class ClusterTable {
  /**
   * Nodes that are ejected because their relay session failed. The ejection is cleared when gossip
   * reports the node as reachable again.
   */
  readonly ejections: OutlierEjection<string>
  /**
   * Outlier ejection per (node, endpoint) pair, for nodes whose upstreams failed to connect to
   * their backend service.
   */
  private readonly serviceEjections: OutlierEjection<string>
  private readonly localRecord: NodeRecord
  private readonly random: Random
  /** Returns the number of in-flight requests and connections from the local node to a peer. */
  private readonly getInFlightCount: (nodeId: string) => number
  private readonly nodesById = new Map<string, NodeRecord>()
  private readonly nodesByEndpoint = new Map<RouteKey, Set<NodeRecord>>()
  /**
   * Per-listener routing data for endpoints that use session affinity, weights, priorities or
   * label-based routing.
   */
  readonly listeners = new ListenerTable({
    node: (id, routeKey) => {
      const node = this.nodesById.get(id)
      return node && this.routeFilter?.(node, routeKey) !== false ? node : undefined
    },
    getServingNodes: (routeKey) => this.getOwners(routeKey),
  })
  private readonly disappearedEndpoints: DisappearedEndpoints
  /** Endpoints whose agent or node announced a restart, and that have not come back yet. */
  readonly restartingEndpoints: DisappearedEndpoints
  /** Case-insensitive index of the endpoints that are connected or were recently disconnected. */
  private readonly endpointNames = new EndpointNames()
  private readonly watchers: Partial<ClusterTableWatcher>[] = []
  private routeFilter: RouteFilter | undefined
  private readonly hostClaims = new HostClaims()
  /** Endpoints that use TLS passthrough. */
  readonly tlsEndpoints = new FlaggedEndpoints()
  /** Endpoints for which some node has only TCP (non-HTTP) upstreams. */
  readonly tcpEndpoints = new FlaggedEndpoints()
  /**
   * Maps each network service (an endpoint for one host and port in an agent's network) to that
   * agent's endpoint. The service has no tunnels of its own and uses the agent's tunnels.
   */
  readonly networkByService = new Map<RouteKey, RouteKey>()

  constructor(
    localId: string,
    { random, getInFlightCount }: ClusterTableDependencies,
    config = DEFAULT_CLUSTER_TABLE_CONFIG,
  ) {
    this.random = random
    this.getInFlightCount = getInFlightCount
    this.ejections = new OutlierEjection(config)
    this.serviceEjections = new OutlierEjection(config)
    const limits = {
      ttlMs: config.disappearedEndpointTtlMs,
      endpointsMax: config.disappearedEndpointsMax,
    }
    const onEvict = (routeKey: RouteKey, nowMs: number): void => {
      if (this.nodesByEndpoint.has(routeKey) || this.isExpectedBack(routeKey, nowMs)) return
      this.endpointNames.remove(routeKey)
      this.listeners.evict(routeKey)
    }
    this.disappearedEndpoints = new DisappearedEndpoints(limits, onEvict)
    this.restartingEndpoints = new DisappearedEndpoints(RESTART_HOLD, onEvict)
    this.localRecord = createNodeRecord(localId, '')
    this.nodesById.set(localId, this.localRecord)
  }

  get localNode(): ClusterNode {
    return this.localRecord
  }

  /** Sets the local node's advertised gossip address. Called once the gossip port is bound. */
  setLocalAddress(gossipAddress: string): void {
    this.localRecord.gossipAddress = gossipAddress
  }

  setRouteFilter(filter: RouteFilter | undefined): void {
    this.routeFilter = filter
    this.listeners.invalidateAll()
  }

  watch(watcher: Partial<ClusterTableWatcher>): void {
    this.watchers.push(watcher)
  }

  /** Returns all nodes, starting with the local node. */
  nodes(): Iterable<ClusterNode> {
    return this.nodesById.values()
  }

  /**
   * The number of reachable nodes that are not leaving, including the local node. Upstreams can
   * reconnect to these nodes.
   */
  get activeNodeCount(): number {
    let count = 0
    for (const { status, isLeaving, isWorker } of this.nodesById.values()) {
      if (status === 'reachable' && !isLeaving && !isWorker) count += 1
    }
    return count
  }

  /** The number of endpoints that have an upstream on a reachable node. */
  get endpointCount(): number {
    let count = 0
    for (const routeKey of this.nodesByEndpoint.keys()) count += Number(this.isServed(routeKey))
    return count
  }

  node(id: string): ClusterNode | undefined {
    return this.nodesById.get(id)
  }

  /**
   * Returns the reachable nodes, including the local node, that have an upstream for the endpoint.
   */
  getServingNodes(routeKey: RouteKey): readonly ClusterNode[] {
    return [...this.getOwners(routeKey)].filter(({ status }) => status === 'reachable')
  }

  /**
   * Whether the endpoint may accept HTTP requests. False only if it has upstreams and all of them
   * are TCP or TLS passthrough.
   */
  mayServeHttp(routeKey: RouteKey): boolean {
    const nodes = this.getServingNodes(routeKey)
    const nonHttpSets = [this.tcpEndpoints, this.tlsEndpoints]
    const isNonHttp = ({ id }: ClusterNode): boolean =>
      nonHttpSets.some((set) => set.hasOnNode(id, routeKey))
    return nodes.length === 0 || !nodes.every(isNonHttp)
  }

  /** Returns the endpoint's upstream count across all reachable nodes. */
  countUpstreams(routeKey: RouteKey): number {
    return this.getServingNodes(routeKey).reduce((sum, node) => sum + getWeight(node, routeKey), 0)
  }

  /** Whether any other node is reachable, even if it is draining. */
  get hasPeers(): boolean {
    return [...this.nodesById.values()].some((node) => this.isReachablePeer(node) && !node.isWorker)
  }

  /** Whether any other node is reachable and not draining, and can therefore replace this one. */
  get hasActivePeers(): boolean {
    return this.activeNodeCount > (this.localRecord.isLeaving ? 0 : 1)
  }

  /** Whether this node has reachable peers, and the lowest ID among them. */
  get hasLowestNodeId(): boolean {
    const isLowerPeer = (node: ClusterNode): boolean =>
      this.isReachablePeer(node) && !node.isWorker && node.id < this.localRecord.id
    return this.hasPeers && ![...this.nodesById.values()].some((node) => isLowerPeer(node))
  }

  /** Returns the endpoints that are online, or that are expected back. */
  listKnownEndpoints(nowMs: number): RouteKey[] {
    return [
      ...[...this.nodesByEndpoint.keys()].filter((routeKey) => this.isServed(routeKey)),
      ...this.disappearedEndpoints.list(nowMs),
      ...this.restartingEndpoints.list(nowMs),
    ]
  }

  /** Returns a node's tunnel count according to the local table. */
  countTunnels({ endpoints }: ClusterNode): number {
    let total = 0
    for (const [routeKey, count] of endpoints)
      if (!this.networkByService.has(routeKey)) total += count
    return total
  }

  /** Returns the reachable peers that serve the endpoint. Never includes the local node. */
  getCandidates(routeKey: RouteKey): readonly ClusterNode[] {
    return [...this.getOwners(routeKey)].filter((node) => this.isReachablePeer(node))
  }

  /**
   * Selects the node to relay a request to, using Mitzenmacher's power of two choices: two
   * candidates are picked at random, weighted by upstream count, and the one with fewer in-flight
   * requests per upstream wins.
   *
   * Nodes in `triedNodes` have already failed and are skipped. Draining and ejected nodes are a
   * last resort. With `healthyOnly`, ejected nodes are never selected. Other workers of the local
   * node are preferred over remote nodes.
   */
  chooseNode(
    routeKey: RouteKey,
    nowMs: number,
    { triedNodes, healthyOnly = false }: NodeConstraints = NO_CONSTRAINTS,
  ): ClusterNode | undefined {
    const untriedNodes = this.getCandidates(routeKey).filter((node) => !triedNodes.has(node.id))
    const healthyNodes = untriedNodes.filter((node) => this.isHealthy(node.id, routeKey, nowMs))
    const eligibleNodes = healthyNodes.length > 0 || healthyOnly ? healthyNodes : untriedNodes
    const activeNodes = eligibleNodes.filter((node) => !node.isLeaving)
    const candidates = preferLocalWorkers(activeNodes.length > 0 ? activeNodes : eligibleNodes)
    if (candidates.length < 2) return candidates[0]
    const firstPick = this.pickWeighted(candidates, routeKey)
    const secondPick = this.pickWeighted(
      candidates.filter((node) => node !== firstPick),
      routeKey,
    )
    return this.getLoad(secondPick, routeKey) < this.getLoad(firstPick, routeKey)
      ? secondPick
      : firstPick
  }

  /**
   * Records that the node's upstreams could not reach their service, so that other nodes are
   * temporarily preferred for this endpoint.
   */
  recordServiceFailure(id: string, routeKey: RouteKey, nowMs: number): void {
    this.serviceEjections.recordFailure(buildEjectionKey(id, routeKey), nowMs)
  }

  /**
   * Resolves a hostname label to an endpoint ID. Tries an exact match, then the lowercase form,
   * then a unique case-insensitive match. Returns undefined if the case-insensitive match is
   * ambiguous, and the lowercase label if nothing matches. `prefix` is the part of the route key
   * before the label.
   */
  resolveHostLabel(prefix: string, label: string, nowMs: number): string | undefined {
    const exactKey = asRouteKey(prefix + label)
    if (this.isKnownEndpoint(exactKey, nowMs)) return label
    const lowercaseLabel = label.toLowerCase()
    if (
      lowercaseLabel !== label &&
      this.isKnownEndpoint(asRouteKey(prefix + lowercaseLabel), nowMs)
    )
      return lowercaseLabel
    let match: RouteKey | undefined
    for (const key of this.endpointNames.findVariants(exactKey)) {
      if (!key.startsWith(prefix) || !this.isKnownEndpoint(key, nowMs)) continue
      if (match !== undefined) return undefined
      match = key
    }
    return match === undefined ? lowercaseLabel : match.slice(prefix.length)
  }

  /** Returns the endpoint whose listener claims the hostname. `name` must already be normalized. */
  findEndpointByHost(name: string): RouteKey | undefined {
    return this.hostClaims.find(name, (id) => this.nodesById.get(id)?.status === 'reachable')
  }

  /** Returns all hostnames and wildcards claimed by listeners. */
  claimedHosts(): Iterable<string> {
    return this.hostClaims.hosts()
  }

  /**
   * Returns the served endpoint IDs that differ from `label` only by case. `prefix` is the part of
   * the route key before the label.
   */
  findCaseVariants(prefix: string, label: string): string[] {
    const key = asRouteKey(prefix + label)
    const lowercaseKey = asRouteKey(prefix + label.toLowerCase())
    return [lowercaseKey, ...this.endpointNames.findVariants(key)]
      .filter(
        (other) => other !== key && other.startsWith(prefix) && this.nodesByEndpoint.has(other),
      )
      .map((other) => other.slice(prefix.length))
  }

  /**
   * Whether the endpoint's last upstream disconnected recently. If so, requests should wait briefly
   * for an upstream to reconnect.
   */
  disappearedRecently(routeKey: RouteKey, nowMs: number): boolean {
    return !this.isServed(routeKey) && this.isExpectedBack(routeKey, nowMs)
  }

  /** Returns until when to hold requests for an endpoint that is offline because of a restart. */
  getRestartDeadlineMs(routeKey: RouteKey, nowMs: number): number | undefined {
    if (this.isServed(routeKey)) return undefined
    return this.restartingEndpoints.getExpiryMs(
      this.networkByService.get(routeKey) ?? routeKey,
      nowMs,
    )
  }

  /** Adds a node that joined the cluster, replacing any earlier node with the same ID. */
  addNode(id: string, gossipAddress: string, nowMs: number): void {
    if (id === this.localRecord.id) return
    this.removeNode(id, nowMs)
    this.nodesById.set(id, createNodeRecord(id, gossipAddress))
  }

  /**
   * Adds another worker of the local node, which accepts relay sessions on the socket at `path`.
   */
  addWorker(id: string, path: string): void {
    this.nodesById.set(id, createNodeRecord(id, path, true))
  }

  markReachable(id: string): void {
    const node = this.setStatus(id, 'reachable')
    this.ejections.recordRecovery(id)
    for (const routeKey of node?.endpoints.keys() ?? []) this.notifyEndpointChanged(routeKey)
  }

  markUnreachable(id: string, nowMs: number): void {
    const node = this.setStatus(id, 'unreachable')
    for (const routeKey of node?.endpoints.keys() ?? []) this.recordIfDisappeared(routeKey, nowMs)
  }

  markLeft(id: string, nowMs: number): void {
    const node = this.setStatus(id, 'left')
    if (node !== undefined) this.clearEndpoints(node, nowMs)
  }

  /** Removes an expired node and its endpoints. */
  removeNode(id: string, nowMs: number): void {
    const node = this.nodesById.get(id)
    if (node === undefined || node === this.localRecord) return
    this.clearEndpoints(node, nowMs)
    this.nodesById.delete(id)
    this.ejections.recordRecovery(id)
    for (const watcher of this.watchers) watcher.nodeRemoved?.(id)
  }

  /**
   * Applies a gossiped key-value update to the routing table. Also called for the local node's
   * keys.
   */
  upsertKey(id: string, key: string, value: string, nowMs: number): void {
    const node = this.nodesById.get(id)
    if (node === undefined || node.status === 'left') return
    const parsedKey = parseNodeKey(key)
    if (parsedKey.kind === 'endpoint')
      this.setUpstreamCount(node, parsedKey.routeKey, parseCount(value), nowMs)
    else if (parsedKey.kind === 'host') this.hostClaims.set(id, parsedKey.host, asRouteKey(value))
    else if (parsedKey.kind === 'tls') this.tlsEndpoints.add(id, parsedKey.routeKey)
    else if (parsedKey.kind === 'tcp') this.tcpEndpoints.add(id, parsedKey.routeKey)
    else if (parsedKey.kind === 'listener') this.listeners.upsert(id, parsedKey, value)
    else if (parsedKey.kind === 'restart') {
      this.restartingEndpoints.add(parsedKey.routeKey, nowMs)
      this.endpointNames.add(parsedKey.routeKey)
    } else {
      setAttribute(node, parsedKey.kind, value)
      this.notifyNodeChanged(node)
    }
  }

  deleteKey(id: string, key: string, nowMs: number): void {
    const node = this.nodesById.get(id)
    if (node === undefined) return
    const parsedKey = parseNodeKey(key)
    if (parsedKey.kind === 'endpoint') this.setUpstreamCount(node, parsedKey.routeKey, 0, nowMs)
    else if (parsedKey.kind === 'host') this.hostClaims.delete(id, parsedKey.host)
    else if (parsedKey.kind === 'tls') this.tlsEndpoints.delete(id, parsedKey.routeKey)
    else if (parsedKey.kind === 'tcp') this.tcpEndpoints.delete(id, parsedKey.routeKey)
    else if (parsedKey.kind === 'listener') this.listeners.delete(id, parsedKey)
    // A restart hold outlives its key: it lasts until it expires or the endpoint is back.
    else if (parsedKey.kind !== 'restart') resetAttribute(node, parsedKey.kind)
  }

  private getOwners(routeKey: RouteKey): ReadonlySet<ClusterNode> {
    const { routeFilter } = this
    const owners = this.nodesByEndpoint.get(routeKey) ?? NO_NODES
    return routeFilter ? new Set([...owners].filter((node) => routeFilter(node, routeKey))) : owners
  }

  private isReachablePeer(node: ClusterNode): boolean {
    return node !== this.localRecord && node.status === 'reachable'
  }

  private isHealthy(id: string, routeKey: RouteKey, nowMs: number): boolean {
    if (this.ejections.isEjected(id, nowMs)) return false
    return !this.serviceEjections.isEjected(buildEjectionKey(id, routeKey), nowMs)
  }

  private pickWeighted(candidates: readonly ClusterNode[], routeKey: RouteKey): ClusterNode {
    const total = candidates.reduce((sum, node) => sum + getWeight(node, routeKey), 0)
    let remainingWeight = this.random() * total
    for (const node of candidates) {
      remainingWeight -= getWeight(node, routeKey)
      if (remainingWeight < 0) return node
    }
    return candidates.at(-1) as ClusterNode
  }

  private getLoad(node: ClusterNode, routeKey: RouteKey): number {
    return (this.getInFlightCount(node.id) + 1) / getWeight(node, routeKey)
  }

  private setStatus(id: string, status: NodeStatus): NodeRecord | undefined {
    const node = this.nodesById.get(id)
    if (node === undefined || node === this.localRecord || node.status === 'left') return undefined
    node.status = status
    this.notifyNodeChanged(node)
    return node
  }

  private setUpstreamCount(
    node: NodeRecord,
    routeKey: RouteKey,
    count: number,
    nowMs: number,
  ): void {
    if (count > 0) {
      if (!this.isServed(routeKey)) this.restartingEndpoints.remove(routeKey)
      node.endpoints.set(routeKey, count)
      const endpointNodes = this.nodesByEndpoint.get(routeKey) ?? new Set()
      this.nodesByEndpoint.set(routeKey, endpointNodes.add(node))
      this.endpointNames.add(routeKey)
      this.disappearedEndpoints.remove(routeKey)
      this.notifyEndpointChanged(routeKey)
    } else if (node.endpoints.delete(routeKey)) {
      const endpointNodes = this.nodesByEndpoint.get(routeKey)
      assert(
        endpointNodes?.delete(node) === true,
        "the endpoint-to-node index is inconsistent with the node's endpoints",
      )
      if (endpointNodes.size === 0) this.nodesByEndpoint.delete(routeKey)
      this.recordIfDisappeared(routeKey, nowMs)
    }
    this.listeners.invalidate(routeKey)
  }

  private recordIfDisappeared(routeKey: RouteKey, nowMs: number): void {
    if (this.isServed(routeKey)) return
    this.disappearedEndpoints.add(routeKey, nowMs)
    this.notifyEndpointChanged(routeKey)
  }

  private notifyEndpointChanged(routeKey: RouteKey): void {
    const isServed = this.isServed(routeKey)
    for (const watcher of this.watchers) watcher.endpointChanged?.(routeKey, isServed)
  }

  private notifyNodeChanged(node: ClusterNode): void {
    this.listeners.invalidateAll()
    for (const watcher of this.watchers) watcher.nodeChanged?.(node)
  }

  private isKnownEndpoint(routeKey: RouteKey, nowMs: number): boolean {
    return this.isServed(routeKey) || this.isExpectedBack(routeKey, nowMs)
  }

  private isExpectedBack(routeKey: RouteKey, nowMs: number): boolean {
    return (
      this.disappearedEndpoints.has(routeKey, nowMs) ||
      this.getRestartDeadlineMs(routeKey, nowMs) !== undefined
    )
  }

  private isServed(routeKey: RouteKey): boolean {
    for (const { status } of this.nodesByEndpoint.get(routeKey) ?? NO_NODES) {
      if (status === 'reachable') return true
    }
    return false
  }

  private clearEndpoints(node: NodeRecord, nowMs: number): void {
    this.hostClaims.clear(node.id)
    this.tlsEndpoints.clear(node.id)
    this.tcpEndpoints.clear(node.id)
    for (const routeKey of node.endpoints.keys()) this.setUpstreamCount(node, routeKey, 0, nowMs)
    this.listeners.clearNode(node.id)
  }
}

function preferLocalWorkers(nodes: readonly ClusterNode[]): readonly ClusterNode[] {
  const workers = nodes.filter(({ isWorker }) => isWorker)
  return workers.length > 0 ? workers : nodes
}

function buildEjectionKey(id: string, routeKey: RouteKey): string {
  return `${id}\n${routeKey}`
}

function getWeight(node: ClusterNode, routeKey: RouteKey): number {
  return node.endpoints.get(routeKey) ?? 0
}
