import { SHARING_KEY } from '#core/routing-table/node.ts'
import { createCallHandler } from '../../cluster/rpc/call.ts'
import { defineFeature, type NodeServices } from '../feature.ts'
import { NodeQueries, PROXY_PORT_CALL } from './node-queries.ts'
import { createTunnelAgesHandler } from './replaced-listener.ts'
import { Reservation } from './reservation.ts'

const LOGGED_ENDPOINTS_MAX = 100

/** Personal endpoints: reserved names, and the routes that the developer's CLI queries. */
export const sharing = defineFeature({
  build: (node, primary) => {
    let { config } = node
    let hasJoined = false
    const reservation = new Reservation(node)
    const advertise = (): void => {
      const { enabled } = config.sharing
      if (hasJoined && enabled !== node.table.localNode.isSharingEnabled)
        primary?.announcer.advertise(SHARING_KEY, String(enabled))
    }
    if (config.sharing.enabled) reservation.configure(config.sharing)
    primary?.problems.watch(() => reservation.getProblems())
    node.metrics.gauge(
      'piko_upstreams_share_upstreams',
      'Upstreams of shares that are connected to this node.',
      () => countShareUpstreams(node),
    )
    return {
      handlers: [
        createTunnelAgesHandler(node),
        createCallHandler(PROXY_PORT_CALL, () => node.proxy.port),
      ],
      queries: new NodeQueries(node, () => config),
      filterFor: (routeKey) => reservation.getFilter(routeKey),
      restore: async () => {
        hasJoined = true
        advertise()
      },
      reload: (newConfig) => {
        const { enabled: wasEnabled, httpOnly: wasHttpOnly } = config.sharing
        config = newConfig
        const { enabled, httpOnly } = config.sharing
        if (enabled === wasEnabled && httpOnly === wasHttpOnly) return
        const endpoints = primary && enabled && !wasEnabled ? reservation.listEndpoints() : []
        if (endpoints.length > 0) {
          node.logger.warn(
            'sharing.enabled matches existing endpoints: listeners without the account are ' +
              'disconnected, and the remaining public-*--* endpoints become public',
            {
              count: endpoints.length,
              endpoints: endpoints.slice(0, LOGGED_ENDPOINTS_MAX).join(', '),
            },
          )
        }
        reservation.configure(config.sharing)
        advertise()
      },
    }
  },
})

function countShareUpstreams({ registry, shares }: NodeServices): number {
  let total = 0
  for (const [routeKey, count] of registry.counts()) if (shares.has(routeKey)) total += count
  return total
}
