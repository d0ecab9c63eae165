import { type ClusterTable, RESTART_HOLD } from '#core/routing-table/cluster-table.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { Logger } from '#io/log/logger.ts'
import { SavedState } from '../features/saved-state.ts'
import type { EndpointRoute } from '../tunnels/advertising/restart-holds.ts'

/**
 * Saves the online endpoints while a node has no active peer, so that the next process can hold
 * their requests until the agents are back. Changes are saved as they happen, which also covers a
 * crash.
 */
export class SavedRoutes {
  private readonly table: ClusterTable
  private readonly state: SavedState
  private isFileEmpty = true

  constructor(table: ClusterTable, stateDir: string, logger: Logger) {
    this.table = table
    this.state = new SavedState({
      stateDir,
      name: 'routes.json',
      logger,
      getContent: () => {
        const routes = table.hasActivePeers ? [] : this.listRoutes()
        this.isFileEmpty = routes.length === 0
        return { routes }
      },
    })
  }

  /** Returns the previous process's endpoints and starts saving. Call after joining the cluster. */
  async load(): Promise<readonly EndpointRoute[]> {
    const { routes } = await this.state.load()
    const validRoutes = Array.isArray(routes) ? routes.filter(isEndpointRoute) : []
    this.isFileEmpty = validRoutes.length === 0
    this.table.watch({
      endpointChanged: () => {
        if (!this.isFileEmpty || !this.table.hasActivePeers) this.state.markChanged()
      },
    })
    return validRoutes.map(({ routeKey, hosts, isTlsPassthrough }) => ({
      routeKey,
      isTlsPassthrough,
      // A saved host claim must not override one that a peer has now.
      hosts: hosts.filter((host) =>
        [undefined, routeKey].includes(this.table.findEndpointByHost(host)),
      ),
    }))
  }

  /** Saves for the last time. Call before the tunnels close. */
  async close(): Promise<void> {
    const { localNode, hasActivePeers } = this.table
    if (!this.isFileEmpty || (localNode.isLeaving && !hasActivePeers)) this.state.markChanged()
    await this.state.close()
  }

  private listRoutes(): EndpointRoute[] {
    const { table } = this
    const nowMs = performance.now()
    // In a cluster, tunnels may be on any node, or on their way from one that has just exited.
    const routeKeys = table.localNode.isLeaving
      ? table.listKnownEndpoints(nowMs)
      : [...table.localNode.endpoints.keys(), ...table.restartingEndpoints.list(nowMs)]
    const hostsByEndpoint = new Map<RouteKey, string[]>(routeKeys.map((routeKey) => [routeKey, []]))
    for (const host of table.claimedHosts()) {
      const routeKey = table.findEndpointByHost(host)
      if (routeKey !== undefined) hostsByEndpoint.get(routeKey)?.push(host)
    }
    const routes = Array.from(hostsByEndpoint, ([routeKey, hosts]) => ({
      routeKey,
      hosts,
      isTlsPassthrough: table.tlsEndpoints.has(routeKey),
    }))
    // Over the limit, prefer endpoints with claimed hosts, whose requests could be misrouted.
    return routes
      .sort((a, b) => b.hosts.length - a.hosts.length)
      .slice(0, RESTART_HOLD.endpointsMax)
  }
}

function isEndpointRoute(value: unknown): value is EndpointRoute {
  const { routeKey, hosts, isTlsPassthrough } = (value ?? {}) as Record<string, unknown>
  return (
    typeof routeKey === 'string' &&
    typeof isTlsPassthrough === 'boolean' &&
    Array.isArray(hosts) &&
    hosts.every((host) => typeof host === 'string')
  )
}
