import { type ClusterTable, RESTART_HOLD } from '#core/routing-table/cluster-table.ts'
import { restartKey } from '#core/routing-table/node.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { ClaimedHosts } from './claimed-hosts.ts'
import { LingeringHolds } from './lingering-holds.ts'
import type {
  TlsEndpointAdvertiser,
  TlsEndpointAdvertiserOptions,
} from './tls-endpoint-advertiser.ts'

/** What a node needs to route requests to an endpoint that has no tunnel. Stored in `state_dir`. */
export interface EndpointRoute {
  readonly routeKey: RouteKey
  /** The hosts that the endpoint's listeners claim. */
  readonly hosts: readonly string[]
  readonly isTlsPassthrough: boolean
}

export interface RestartHoldsOptions {
  readonly table: ClusterTable
  readonly membership: TlsEndpointAdvertiserOptions['membership']
  readonly claimedHosts: Pick<ClaimedHosts, 'open'>
  readonly tlsAdvertiser: Pick<TlsEndpointAdvertiser, 'retain'>
}

/**
 * Keeps endpoints routable while their agent or this node restarts, and makes all nodes hold their
 * requests. Without its host claim, `app.customer.com` would be routed to the endpoint `app`.
 */
export class RestartHolds {
  private readonly options: RestartHoldsOptions
  /** An endpoint can have several holds, because its listeners may claim different hosts. */
  private readonly holds = new LingeringHolds<RouteKey>(RESTART_HOLD.ttlMs)

  constructor(options: RestartHoldsOptions) {
    this.options = options
    const { table } = options
    table.watch({
      endpointChanged: (routeKey) => {
        if (!table.restartingEndpoints.has(routeKey, performance.now())) this.holds.end(routeKey)
      },
    })
  }

  /** Holds an endpoint until it is back, for at most `RESTART_HOLD.ttlMs`. */
  add({ routeKey, hosts, isTlsPassthrough }: EndpointRoute): void {
    const { membership, claimedHosts, tlsAdvertiser } = this.options
    if (this.holds.size >= RESTART_HOLD.endpointsMax) return
    const releaseHosts = claimedHosts.open(hosts, routeKey)
    const releaseTls = isTlsPassthrough ? tlsAdvertiser.retain(routeKey) : undefined
    const release = this.holds.add(routeKey, (wasLast) => {
      releaseHosts()
      releaseTls?.()
      if (wasLast) membership.withdraw(restartKey(routeKey))
    })
    release()
    membership.advertise(restartKey(routeKey), String(Date.now()))
  }
}
