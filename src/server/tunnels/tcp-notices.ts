import type { AgentAnnouncement } from '../../protocol/agent-announcement.ts'
import { tcpKey } from '../../cluster/node.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import type { TlsNoticesOptions } from './tls-notices.ts'

/**
 * How many endpoints of a node are announced as TCP; further ones count as HTTP. A node has a
 * limited number of gossip keys, and routing needs them more.
 */
export const TCP_ENDPOINTS_MAX = 10_000

interface TcpNoticesOptions extends Pick<TlsNoticesOptions, 'registry' | 'membership'> {
  /** How many processes of the node serve, and share TCP_ENDPOINTS_MAX. */
  readonly processCount: number
}

/** Whether a listener has announced that it serves no HTTP. */
export function isTcpOnly({ features }: Pick<AgentAnnouncement, 'features'>): boolean {
  return features.has('tcp-only') || features.has('dials-targets')
}

/** Tells all nodes of which endpoints this one has only TCP upstreams: they need no certificate. */
export class TcpNotices {
  private readonly options: TcpNoticesOptions
  private readonly told = new Set<RouteKey>()

  constructor(options: TcpNoticesOptions) {
    this.options = options
  }

  /**
   * The upstreams of the endpoint on this node have changed. Gossip keeps the order of a node's
   * keys. So call this before the endpoint is advertised and after it is withdrawn, and no node
   * takes it for HTTP in between.
   */
  update(routeKey: RouteKey): void {
    const { registry, membership, processCount } = this.options
    const upstreams = registry.upstreamsOf(routeKey)
    if (upstreams.length === 0 || !upstreams.every(({ agent }) => isTcpOnly(agent))) {
      if (this.told.delete(routeKey)) membership.withdraw(tcpKey(routeKey))
    } else if (!this.told.has(routeKey) && this.told.size < TCP_ENDPOINTS_MAX / processCount) {
      this.told.add(routeKey)
      membership.advertise(tcpKey(routeKey), 'true')
    }
  }
}
