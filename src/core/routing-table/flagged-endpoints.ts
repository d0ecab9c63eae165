import type { RouteKey } from './route-key.ts'

/** The set of endpoints that have a given flag (TCP or TLS), and the nodes that advertise it. */
export class FlaggedEndpoints {
  private readonly nodeIdsByEndpoint = new Map<RouteKey, Set<string>>()
  private readonly watchers: ((routeKey: RouteKey) => void)[] = []

  /** Calls `watcher` whenever an endpoint may have been added to or removed from the set. */
  watch(watcher: (routeKey: RouteKey) => void): void {
    this.watchers.push(watcher)
  }

  get size(): number {
    return this.nodeIdsByEndpoint.size
  }

  has(routeKey: RouteKey): boolean {
    return this.nodeIdsByEndpoint.has(routeKey)
  }

  hasOnNode(nodeId: string, routeKey: RouteKey): boolean {
    return this.nodeIdsByEndpoint.get(routeKey)?.has(nodeId) === true
  }

  add(nodeId: string, routeKey: RouteKey): void {
    this.nodeIdsByEndpoint.set(
      routeKey,
      (this.nodeIdsByEndpoint.get(routeKey) ?? new Set<string>()).add(nodeId),
    )
    for (const watcher of this.watchers) watcher(routeKey)
  }

  delete(nodeId: string, routeKey: RouteKey): void {
    const nodeIds = this.nodeIdsByEndpoint.get(routeKey)
    if (nodeIds?.delete(nodeId) !== true || nodeIds.size > 0) return
    this.nodeIdsByEndpoint.delete(routeKey)
    for (const watcher of this.watchers) watcher(routeKey)
  }

  /** Removes all flags that a node advertised. */
  clear(nodeId: string): void {
    for (const routeKey of this.nodeIdsByEndpoint.keys()) this.delete(nodeId, routeKey)
  }
}
