import { tlsKey } from '../../cluster/node.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import type { EndpointRegistry } from '../upstreams/registry.ts'

export interface TlsEndpointAdvertiserOptions {
  readonly registry: Pick<EndpointRegistry, 'getUpstreams'>
  readonly membership: {
    advertise(key: string, value: string): void
    withdraw(key: string): void
  }
  /**
   * How long an endpoint stays advertised as TLS passthrough after its last agent disconnects. The
   * agent may be reconnecting, and clients must not get the node's certificate in the meantime.
   */
  readonly lingerMs: number
}

/** Advertises the endpoints whose services terminate TLS themselves (`piko agent tls`). */
export class TlsEndpointAdvertiser {
  private readonly options: TlsEndpointAdvertiserOptions
  private readonly advertisedEndpoints = new Set<RouteKey>()

  constructor(options: TlsEndpointAdvertiserOptions) {
    this.options = options
  }

  /**
   * Updates whether the endpoint is advertised as TLS passthrough. Call this when its local
   * upstreams change.
   */
  update(routeKey: RouteKey): void {
    const { advertisedEndpoints } = this
    const hasTls = this.hasTls(routeKey)
    if (hasTls === advertisedEndpoints.has(routeKey)) return
    if (!hasTls) {
      setTimeout(() => this.withdraw(routeKey), this.options.lingerMs).unref()
      return
    }
    advertisedEndpoints.add(routeKey)
    this.options.membership.advertise(tlsKey(routeKey), 'true')
  }

  private withdraw(routeKey: RouteKey): void {
    if (this.hasTls(routeKey) || !this.advertisedEndpoints.delete(routeKey)) return
    this.options.membership.withdraw(tlsKey(routeKey))
  }

  private hasTls(routeKey: RouteKey): boolean {
    const upstreams = this.options.registry.getUpstreams(routeKey)
    return upstreams.some(({ announcement }) => announcement.features.has('serves-tls'))
  }
}
