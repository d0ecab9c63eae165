import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import { BoundedSet } from '#std/bounded-map.ts'
import type { Outcome } from './routing/client-exchange.ts'

const OFFLINE_ENDPOINTS_MAX = 20_000

/** Distinguishes real endpoints, including those that lost their agent, from made-up names. */
export class KnownEndpoints {
  private readonly table: ClusterTable
  private readonly offlineEndpoints = new BoundedSet<RouteKey>(OFFLINE_ENDPOINTS_MAX)

  constructor(table: ClusterTable) {
    this.table = table
    table.watch({
      endpointChanged: (routeKey, isServed) => {
        if (!isServed) this.offlineEndpoints.add(routeKey)
      },
    })
  }

  has(routeKey: RouteKey, { attempts, request }: Outcome): boolean {
    return (
      attempts > 0 ||
      // The operator chose the endpoint of a TCP port.
      request.kind === 'tcp-port' ||
      this.offlineEndpoints.has(routeKey) ||
      this.table.getServingNodes(routeKey).length > 0
    )
  }
}
