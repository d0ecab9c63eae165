import type { RouteKey } from '../../cluster/route-key.ts'

/** The endpoints that operators blocked: a node takes neither requests nor listeners for them. */
export class BlockedEndpoints {
  /** When each block ends, in milliseconds since 1970. */
  private readonly endsMs = new Map<RouteKey, number>()

  set(routeKey: RouteKey, endMs: number): void {
    this.endsMs.set(routeKey, endMs)
  }

  delete(routeKey: RouteKey): void {
    this.endsMs.delete(routeKey)
  }

  has(routeKey: RouteKey): boolean {
    if (this.endsMs.size === 0) return false
    const endMs = this.endsMs.get(routeKey)
    if (endMs === undefined) return false
    if (endMs <= Date.now()) this.endsMs.delete(routeKey)
    return endMs > Date.now()
  }
}
