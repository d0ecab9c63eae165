import { type ClusterTable, RESTART_HOLD } from '../../cluster/cluster-table.ts'
import { restartKey } from '../../cluster/node.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import type { ClaimedHosts } from './claimed-hosts.ts'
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
  /** The functions that release each endpoint's holds. Its listeners may claim different hosts. */
  private readonly holds = new Map<RouteKey, Set<() => void>>()
  private holdCount = 0

  constructor(options: RestartHoldsOptions) {
    this.options = options
    const { table } = options
    table.watch({
      endpointChanged: (routeKey) => {
        if (table.restartingEndpoints.has(routeKey, performance.now())) return
        for (const release of this.holds.get(routeKey) ?? []) release()
      },
    })
  }

  /** Holds an endpoint until it is back, for at most `RESTART_HOLD.ttlMs`. */
  add({ routeKey, hosts, isTlsPassthrough }: EndpointRoute): void {
    const { membership, claimedHosts, tlsAdvertiser } = this.options
    if (this.holdCount >= RESTART_HOLD.endpointsMax) return
    const endpointHolds = this.holds.get(routeKey) ?? new Set()
    const releaseHosts = claimedHosts.open(hosts, routeKey)
    const releaseTls = isTlsPassthrough ? tlsAdvertiser.retain(routeKey) : undefined
    const release = (): void => {
      clearTimeout(timer)
      releaseHosts()
      releaseTls?.()
      this.holdCount -= 1
      endpointHolds.delete(release)
      if (endpointHolds.size > 0) return
      this.holds.delete(routeKey)
      membership.withdraw(restartKey(routeKey))
    }
    const timer = setTimeout(release, RESTART_HOLD.ttlMs).unref()
    this.holdCount += 1
    this.holds.set(routeKey, endpointHolds.add(release))
    membership.advertise(restartKey(routeKey), String(Date.now()))
  }
}
