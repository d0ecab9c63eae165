import type { RouteKey } from './route-key.ts'

/** The set of endpoints that have a given flag (TCP or TLS), and the nodes that advertise it. */
export class FlaggedEndpoints {
  private readonly nodes = new Map<RouteKey, Set<string>>()
  private readonly watchers: ((routeKey: RouteKey) => void)[] = []

  /** Calls `watcher` whenever an endpoint may have been added to or removed from the set. */
  watch(watcher: (routeKey: RouteKey) => void): void {
    this.watchers.push(watcher)
  }

  get size(): number {
    return this.nodes.size
  }

  has(routeKey: RouteKey): boolean {
    return this.nodes.has(routeKey)
  }

  hasOnNode(nodeId: string, routeKey: RouteKey): boolean {
    return this.nodes.get(routeKey)?.has(nodeId) === true
  }

  add(nodeId: string, routeKey: RouteKey): void {
    this.nodes.set(routeKey, (this.nodes.get(routeKey) ?? new Set<string>()).add(nodeId))
    for (const watcher of this.watchers) watcher(routeKey)
  }

  delete(nodeId: string, routeKey: RouteKey): void {
    const nodeIds = this.nodes.get(routeKey)
    if (nodeIds?.delete(nodeId) !== true || nodeIds.size > 0) return
    this.nodes.delete(routeKey)
    for (const watcher of this.watchers) watcher(routeKey)
  }

  /** Removes all flags that a node advertised. */
  clear(nodeId: string): void {
    for (const routeKey of this.nodes.keys()) this.delete(nodeId, routeKey)
  }
}
