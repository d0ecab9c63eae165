import {
  hasRoutingOptions,
  type ListenerTraits,
  parseTraits,
  DEFAULT_TRAITS,
} from './listener-traits.ts'
import type { ClusterNode, ListenerRef } from './node.ts'
import { hashString } from './rendezvous.ts'
import type { RouteKey } from './route-key.ts'

/** A listener that requests can be sent to. */
export interface ListenerTarget extends ListenerTraits {
  /**
   * The listener ID. Empty for an aggregate target, which represents all upstreams of a node that
   * does not advertise individual listeners. An aggregate target's weight is the sum of the
   * upstream weights.
   */
  readonly id: string
  readonly hash: number
  /** The reachable nodes that this listener has tunnels to. Never empty. */
  readonly nodes: readonly ClusterNode[]
}

/**
 * Routing data for an endpoint that uses session affinity, weights, priorities or label-based
 * routing.
 */
export interface EndpointListeners {
  readonly targets: readonly ListenerTarget[]
  /**
   * The session affinity mode that the listeners request, or '' for none. If they disagree, the
   * listener with the lowest ID wins.
   */
  readonly affinity: string
  /** True if all targets have the same weight and priority, so local listeners can be preferred. */
  readonly isUniform: boolean
  readonly isNetwork: boolean
}

interface EndpointState {
  /** The listeners that each node advertises, by node ID and then listener ID. */
  readonly byNode: Map<string, Map<string, ListenerTraits>>
  /** Cached view, built lazily from `byNode` and the node states. */
  view: EndpointListeners | undefined
  /** The most recently requested affinity mode. It still applies while no listener is connected. */
  affinity: string
}

/** The node lookups that ListenerTable needs. */
export interface NodeLookup {
  /** Returns undefined if the node is unknown, or must not serve the endpoint. */
  node(id: string, routeKey: RouteKey): ClusterNode | undefined
  /** Returns the nodes that have upstreams for the endpoint, regardless of node status. */
  getServingNodes(routeKey: RouteKey): Iterable<ClusterNode>
}

/**
 * Tracks individual listeners for endpoints that use session affinity, weights, priorities or
 * label-based routing. For all other endpoints, nodes gossip only an upstream count.
 *
 *     shop ─▶ n1 ─▶ { a: weight 100, b: weight 10 }        from gossip
 *             n2 ─▶ { a: weight 100 }
 *
 *     targets: a on n1 and n2, b on n1
 */
export class ListenerTable {
  private readonly nodes: NodeLookup
  private readonly endpoints = new Map<RouteKey, EndpointState>()
  private readonly watchers: ((routeKey: RouteKey) => void)[] = []

  constructor(nodes: NodeLookup) {
    this.nodes = nodes
  }

  /**
   * Calls `watcher` whenever any node, including the local node, advertises or removes a listener.
   */
  watch(watcher: (routeKey: RouteKey) => void): void {
    this.watchers.push(watcher)
  }

  /**
   * Whether the table has per-listener routing data for the endpoint. Watchers are notified
   * whenever an endpoint is added.
   */
  has(routeKey: RouteKey): boolean {
    return this.endpoints.has(routeKey)
  }

  /**
   * Returns the endpoint's per-listener routing data, or undefined if it uses default load
   * balancing.
   */
  get(routeKey: RouteKey): EndpointListeners | undefined {
    const endpoint = this.endpoints.get(routeKey)
    if (endpoint === undefined) return undefined
    endpoint.view ??= this.buildView(routeKey, endpoint)
    return endpoint.view
  }

  /** Whether a listener on another node has routing options that affect the whole endpoint. */
  hasRemoteRoutingOptions(routeKey: RouteKey, localNodeId: string): boolean {
    for (const [nodeId, listeners] of this.endpoints.get(routeKey)?.byNode ?? []) {
      if (nodeId !== localNodeId && [...listeners.values()].some(hasRoutingOptions)) return true
    }
    return false
  }

  upsert(nodeId: string, { routeKey, listenerId }: ListenerRef, value: string): void {
    const endpoint = this.endpoints.get(routeKey) ?? createEndpointState()
    this.endpoints.set(routeKey, endpoint)
    const listeners = endpoint.byNode.get(nodeId) ?? new Map<string, ListenerTraits>()
    const traits = parseTraits(value)
    endpoint.byNode.set(nodeId, listeners.set(listenerId, traits))
    endpoint.affinity = traits.affinity || endpoint.affinity
    endpoint.view = undefined
    for (const watcher of this.watchers) watcher(routeKey)
  }

  delete(nodeId: string, { routeKey, listenerId }: ListenerRef): void {
    const listeners = this.endpoints.get(routeKey)?.byNode.get(nodeId)
    if (listeners?.delete(listenerId) !== true) return
    if (listeners.size === 0) this.endpoints.get(routeKey)?.byNode.delete(nodeId)
    this.invalidate(routeKey)
    for (const watcher of this.watchers) watcher(routeKey)
  }

  /** Removes all listeners of a node. */
  clearNode(nodeId: string): void {
    for (const [routeKey, { byNode }] of this.endpoints) {
      if (byNode.delete(nodeId)) this.invalidate(routeKey)
    }
  }

  /** Invalidates all cached views. Called when a node's state changes. */
  invalidateAll(): void {
    for (const endpoint of this.endpoints.values()) endpoint.view = undefined
  }

  /**
   * Invalidates the endpoint's cached view. Called when its listeners or upstream counts change.
   */
  invalidate(routeKey: RouteKey): void {
    const endpoint = this.endpoints.get(routeKey)
    if (endpoint === undefined) return
    endpoint.view = undefined
    // Delete the entry once the endpoint is back to default load balancing. If the endpoint has no
    // upstreams at all, keep the entry: queued requests still need its session affinity mode.
    const isServed = !isEmpty(this.nodes.getServingNodes(routeKey))
    if (endpoint.byNode.size === 0 && isServed) this.endpoints.delete(routeKey)
  }

  /**
   * Evicts the entry of a disconnected endpoint, unless a node still advertises a listener for it.
   */
  evict(routeKey: RouteKey): void {
    if (this.endpoints.get(routeKey)?.byNode.size === 0) this.endpoints.delete(routeKey)
  }

  private buildView(routeKey: RouteKey, { byNode, affinity }: EndpointState): EndpointListeners {
    const targetsById = new Map<string, ListenerTarget & { readonly nodes: ClusterNode[] }>()
    for (const [nodeId, listeners] of byNode) {
      const node = this.nodes.node(nodeId, routeKey)
      if (node?.status !== 'reachable') continue
      for (const [id, traits] of listeners) {
        const existingTarget = targetsById.get(id)
        if (existingTarget === undefined)
          targetsById.set(id, { ...traits, id, hash: hashString(id), nodes: [node] })
        else existingTarget.nodes.push(node)
      }
    }
    const listenerTargets = [...targetsById.values()].toSorted((a, b) => (a.id < b.id ? -1 : 1))
    const targets = [...listenerTargets, ...this.buildAggregateTargets(routeKey, byNode)]
    const [firstTarget] = targets
    return {
      targets,
      affinity:
        targets.length === 0 ? affinity : (listenerTargets.find(hasAffinity)?.affinity ?? ''),
      isUniform: targets.every((target) => hasSameWeightAndPriority(target, firstTarget ?? target)),
      isNetwork: listenerTargets.some(({ isNetwork }) => isNetwork === true),
    }
  }

  /**
   * Yields one aggregate target for each node that does not advertise individual listeners, such as
   * a node that has not gossiped its listeners yet. An aggregate target
   * stands for all of that node's upstreams.
   */
  private *buildAggregateTargets(
    routeKey: RouteKey,
    byNode: ReadonlyMap<string, unknown>,
  ): Generator<ListenerTarget> {
    for (const node of this.nodes.getServingNodes(routeKey)) {
      if (byNode.has(node.id) || node.status !== 'reachable') continue
      const weight = DEFAULT_TRAITS.weight * (node.endpoints.get(routeKey) ?? 0)
      yield { ...DEFAULT_TRAITS, weight, id: '', hash: hashString(node.id), nodes: [node] }
    }
  }
}

function createEndpointState(): EndpointState {
  return { byNode: new Map(), view: undefined, affinity: '' }
}

function hasAffinity({ affinity }: ListenerTraits): boolean {
  return affinity !== ''
}

function hasSameWeightAndPriority(a: ListenerTarget, b: ListenerTarget): boolean {
  return a.priority === b.priority && getWeightPerUpstream(a) === getWeightPerUpstream(b)
}

function getWeightPerUpstream({ id, weight }: ListenerTarget): number {
  return id === '' ? DEFAULT_TRAITS.weight : weight
}

function isEmpty(items: Iterable<unknown>): boolean {
  for (const _ of items) return false
  return true
}
