import { findByHost } from '#std/host-name.ts'
import type { RouteKey } from './route-key.ts'

/**
 * Tracks the hostnames that listeners claim for their endpoints, as advertised by each node. A
 * claim is an exact name or a wildcard such as `*.example.com` (see findByHost).
 *
 *     app.customer.com ─▶ { n1: shop, n2: shop }
 *     *.eu.example.com ─▶ { n1: wiki, n3: blog }      blog wins on every node
 */
export class HostClaims {
  private readonly byHost = new Map<string, Map<string, RouteKey>>()

  set(nodeId: string, host: string, routeKey: RouteKey): void {
    const claims = this.byHost.get(host) ?? new Map<string, RouteKey>()
    this.byHost.set(host, claims.set(nodeId, routeKey))
  }

  delete(nodeId: string, host: string): void {
    const claims = this.byHost.get(host)
    if (claims?.delete(nodeId) === true && claims.size === 0) this.byHost.delete(host)
  }

  hosts(): Iterable<string> {
    return this.byHost.keys()
  }

  /** Removes all claims of a node. */
  clear(nodeId: string): void {
    for (const host of this.byHost.keys()) this.delete(nodeId, host)
  }

  /**
   * Returns the endpoint for a hostname. If claims conflict, the lowest route key wins. Claims from
   * unreachable nodes are used only if there are no others.
   */
  find(name: string, isReachable: (nodeId: string) => boolean): RouteKey | undefined {
    if (this.byHost.size === 0) return undefined
    const claims = [...(findByHost(this.byHost, name) ?? [])]
    return (
      findLowestRouteKey(claims.filter(([nodeId]) => isReachable(nodeId))) ??
      findLowestRouteKey(claims)
    )
  }
}

function findLowestRouteKey(
  claims: readonly (readonly [string, RouteKey])[],
): RouteKey | undefined {
  return claims.map(([, routeKey]) => routeKey).toSorted()[0]
}
