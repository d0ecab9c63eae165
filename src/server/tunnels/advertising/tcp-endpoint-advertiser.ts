import type { AgentAnnouncement } from '#core/protocol/agent-announcement.ts'
import { tcpKey } from '#core/routing-table/node.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { TlsEndpointAdvertiserOptions } from './tls-endpoint-advertiser.ts'

/**
 * The maximum number of endpoints that a node advertises as TCP-only. Any others are treated as
 * HTTP. The limit reserves the node's remaining gossip keys for routing.
 */
export const TCP_ENDPOINTS_MAX = 10_000

interface TcpEndpointAdvertiserOptions extends Pick<
  TlsEndpointAdvertiserOptions,
  'registry' | 'membership'
> {
  /** The number of the node's serving processes, which split TCP_ENDPOINTS_MAX between them. */
  readonly processCount: number
}

/** Whether a listener has announced that it does not serve HTTP. */
export function isTcpOnly({ features }: Pick<AgentAnnouncement, 'features'>): boolean {
  return features.has('tcp-only') || features.has('dials-targets')
}

/**
 * Advertises the endpoints whose local upstreams are all TCP-only, since those need no certificate.
 */
export class TcpEndpointAdvertiser {
  private readonly options: TcpEndpointAdvertiserOptions
  private readonly advertisedEndpoints = new Set<RouteKey>()

  constructor(options: TcpEndpointAdvertiserOptions) {
    this.options = options
  }

  /**
   * Updates whether the endpoint is advertised as TCP-only. Call this when its local upstreams
   * change: before the endpoint is advertised, and after it is withdrawn. Gossip preserves key
   * order, so no node briefly mistakes the endpoint for HTTP.
   */
  update(routeKey: RouteKey): void {
    const { registry, membership, processCount } = this.options
    const upstreams = registry.getUpstreams(routeKey)
    if (upstreams.length === 0 || !upstreams.every(({ announcement }) => isTcpOnly(announcement))) {
      if (this.advertisedEndpoints.delete(routeKey)) membership.withdraw(tcpKey(routeKey))
    } else if (
      !this.advertisedEndpoints.has(routeKey) &&
      this.advertisedEndpoints.size < TCP_ENDPOINTS_MAX / processCount
    ) {
      this.advertisedEndpoints.add(routeKey)
      membership.advertise(tcpKey(routeKey), 'true')
    }
  }
}
