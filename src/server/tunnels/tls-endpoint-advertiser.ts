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
  private readonly retainCounts = new Map<RouteKey, number>()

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

  /** Advertises the endpoint even without upstreams, until the returned function is called. */
  retain(routeKey: RouteKey): () => void {
    const adjust = (change: number): void => {
      const count = (this.retainCounts.get(routeKey) ?? 0) + change
      if (count === 0) this.retainCounts.delete(routeKey)
      else this.retainCounts.set(routeKey, count)
      this.update(routeKey)
    }
    adjust(1)
    return () => adjust(-1)
  }

  private withdraw(routeKey: RouteKey): void {
    if (this.hasTls(routeKey) || !this.advertisedEndpoints.delete(routeKey)) return
    this.options.membership.withdraw(tlsKey(routeKey))
  }

  private hasTls(routeKey: RouteKey): boolean {
    if (this.retainCounts.has(routeKey)) return true
    const upstreams = this.options.registry.getUpstreams(routeKey)
    return upstreams.some(({ announcement }) => announcement.features.has('serves-tls'))
  }
}
