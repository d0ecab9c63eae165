import { asksForMore, type ListenerTraits, parseTraits, PLAIN_TRAITS } from './listener-traits.ts'
import type { ClusterNode, ListenerName } from './node.ts'
import { hashText } from './rendezvous.ts'
import type { RouteKey } from './route-key.ts'

/** A listener that requests can be sent to. */
export interface ListenerTarget extends ListenerTraits {
  /** '' for all upstreams of a node that does not tell them apart; their weight is the sum. */
  readonly id: string
  readonly hash: number
  /** The nodes that it has tunnels to, and that are reachable. At least one. */
  readonly nodes: readonly ClusterNode[]
}

/** The listeners of an endpoint between which the choice is not free. */
export interface EndpointListeners {
  readonly targets: readonly ListenerTarget[]
  /**
   * The affinity that the listeners ask for; '' for none. If they differ, that of the lowest id
   * counts.
   */
  readonly affinity: string
  /** All have the same weight and priority, so that those of this node are preferred. */
  readonly isUniform: boolean
  readonly isNetwork: boolean
}

interface Endpoint {
  /** The listeners that each node told of. */
  readonly byNode: Map<string, Map<string, ListenerTraits>>
  /** Made when it is asked for, from the above and the state of the nodes. */
  view: EndpointListeners | undefined
  /** The affinity that was asked for last: it still counts while the listeners are gone. */
  affinity: string
}

/** The table's view of the nodes. */
export interface NodeSource {
  node(id: string): ClusterNode | undefined
  /** The nodes with upstreams of the endpoint, in whatever state. */
  owners(routeKey: RouteKey): Iterable<ClusterNode>
}

/**
 * The listeners of endpoints for which nodes tell them apart: those with an affinity, a weight, a
 * priority or rules for labels. All others are known by their number only.
 *
 *     shop ─▶ n1 ─▶ { a: weight 100, b: weight 10 }        from gossip
 *             n2 ─▶ { a: weight 100 }
 *
 *     targets: a on n1 and n2, b on n1
 */
export class ListenerTable {
  private readonly nodes: NodeSource
  private readonly endpoints = new Map<RouteKey, Endpoint>()
  private readonly watchers: ((routeKey: RouteKey) => void)[] = []

  constructor(nodes: NodeSource) {
    this.nodes = nodes
  }

  /** Calls `watcher` whenever a node has told of a listener, this one included. */
  watch(watcher: (routeKey: RouteKey) => void): void {
    this.watchers.push(watcher)
  }

  /** Whether `of` has listeners. It turns true only with a call of the watchers. */
  has(routeKey: RouteKey): boolean {
    return this.endpoints.has(routeKey)
  }

  /** Undefined for endpoints whose upstreams are all alike. */
  of(routeKey: RouteKey): EndpointListeners | undefined {
    const endpoint = this.endpoints.get(routeKey)
    if (endpoint === undefined) return undefined
    endpoint.view ??= this.viewOf(routeKey, endpoint)
    return endpoint.view
  }

  /** Whether a listener of another node asks for something that concerns the whole endpoint. */
  othersAskForMore(routeKey: RouteKey, ownNodeId: string): boolean {
    for (const [nodeId, listeners] of this.endpoints.get(routeKey)?.byNode ?? []) {
      if (nodeId !== ownNodeId && [...listeners.values()].some(asksForMore)) return true
    }
    return false
  }

  upserted(nodeId: string, { routeKey, listenerId }: ListenerName, value: string): void {
    const endpoint = this.endpoints.get(routeKey) ?? newEndpoint()
    this.endpoints.set(routeKey, endpoint)
    const listeners = endpoint.byNode.get(nodeId) ?? new Map<string, ListenerTraits>()
    const traits = parseTraits(value)
    endpoint.byNode.set(nodeId, listeners.set(listenerId, traits))
    endpoint.affinity = traits.affinity || endpoint.affinity
    endpoint.view = undefined
    for (const watcher of this.watchers) watcher(routeKey)
  }

  deleted(nodeId: string, { routeKey, listenerId }: ListenerName): void {
    const listeners = this.endpoints.get(routeKey)?.byNode.get(nodeId)
    if (listeners?.delete(listenerId) !== true) return
    if (listeners.size === 0) this.endpoints.get(routeKey)?.byNode.delete(nodeId)
    this.changed(routeKey)
    for (const watcher of this.watchers) watcher(routeKey)
  }

  /** The node has no listeners any more. */
  cleared(nodeId: string): void {
    for (const [routeKey, { byNode }] of this.endpoints) {
      if (byNode.delete(nodeId)) this.changed(routeKey)
    }
  }

  /** The state of a node has changed. */
  nodesChanged(): void {
    for (const endpoint of this.endpoints.values()) endpoint.view = undefined
  }

  /** The listeners of the endpoint have changed, or the number of its upstreams on a node. */
  changed(routeKey: RouteKey): void {
    const endpoint = this.endpoints.get(routeKey)
    if (endpoint === undefined) return
    endpoint.view = undefined
    // Either its upstreams are alike now, or it has none: then requests that wait for one keep
    // their affinity.
    const isServed = !isEmpty(this.nodes.owners(routeKey))
    if (endpoint.byNode.size === 0 && isServed) this.endpoints.delete(routeKey)
  }

  /** The endpoint has been without upstreams for a while. */
  forget(routeKey: RouteKey): void {
    if (this.endpoints.get(routeKey)?.byNode.size === 0) this.endpoints.delete(routeKey)
  }

  private viewOf(routeKey: RouteKey, { byNode, affinity }: Endpoint): EndpointListeners {
    const found = new Map<string, ListenerTarget & { readonly nodes: ClusterNode[] }>()
    for (const [nodeId, listeners] of byNode) {
      const node = this.nodes.node(nodeId)
      if (node?.status !== 'reachable') continue
      for (const [id, traits] of listeners) {
        const known = found.get(id)
        if (known === undefined) found.set(id, { ...traits, id, hash: hashText(id), nodes: [node] })
        else known.nodes.push(node)
      }
    }
    const named = [...found.values()].toSorted((a, b) => (a.id < b.id ? -1 : 1))
    const targets = [...named, ...this.unnamed(routeKey, byNode)]
    const [first] = targets
    return {
      targets,
      affinity: targets.length === 0 ? affinity : (named.find(hasAffinity)?.affinity ?? ''),
      isUniform: targets.every((target) => isLike(target, first ?? target)),
      isNetwork: named.some(({ isNetwork }) => isNetwork === true),
    }
  }

  /** The upstreams of nodes that do not tell them apart: of earlier builds, or not yet. */
  private *unnamed(
    routeKey: RouteKey,
    byNode: ReadonlyMap<string, unknown>,
  ): Generator<ListenerTarget> {
    for (const node of this.nodes.owners(routeKey)) {
      if (byNode.has(node.id) || node.status !== 'reachable') continue
      const weight = PLAIN_TRAITS.weight * (node.endpoints.get(routeKey) ?? 0)
      yield { ...PLAIN_TRAITS, weight, id: '', hash: hashText(node.id), nodes: [node] }
    }
  }
}

function newEndpoint(): Endpoint {
  return { byNode: new Map(), view: undefined, affinity: '' }
}

function hasAffinity({ affinity }: ListenerTraits): boolean {
  return affinity !== ''
}

function isLike(a: ListenerTarget, b: ListenerTarget): boolean {
  return a.priority === b.priority && weightOfOne(a) === weightOfOne(b)
}

function weightOfOne({ id, weight }: ListenerTarget): number {
  return id === '' ? PLAIN_TRAITS.weight : weight
}

function isEmpty(items: Iterable<unknown>): boolean {
  for (const _ of items) return false
  return true
}
