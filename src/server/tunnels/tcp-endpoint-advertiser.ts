import type { AgentAnnouncement } from '../../protocol/agent-announcement.ts'
import { tcpKey } from '../../cluster/node.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import type { TlsEndpointAdvertiserOptions } from './tls-endpoint-advertiser.ts'

/**
 * The maximum number of endpoints that a node advertises as TCP-only. Further ones are treated as
 * HTTP. A node has a limited number of gossip keys, and routing has priority.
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
  private readonly advertised = new Set<RouteKey>()

  constructor(options: TcpEndpointAdvertiserOptions) {
    this.options = options
  }

  /**
   * Call when the endpoint's local upstreams change. Gossip preserves the order of a node's keys,
   * so call this before the endpoint is advertised and after it is withdrawn. No node then mistakes
   * it for HTTP in between.
   */
  update(routeKey: RouteKey): void {
    const { registry, membership, processCount } = this.options
    const upstreams = registry.getUpstreams(routeKey)
    if (upstreams.length === 0 || !upstreams.every(({ agent }) => isTcpOnly(agent))) {
      if (this.advertised.delete(routeKey)) membership.withdraw(tcpKey(routeKey))
    } else if (
      !this.advertised.has(routeKey) &&
      this.advertised.size < TCP_ENDPOINTS_MAX / processCount
    ) {
      this.advertised.add(routeKey)
      membership.advertise(tcpKey(routeKey), 'true')
    }
  }
}
