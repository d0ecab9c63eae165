import { tlsKey } from '#core/routing-table/node.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { EndpointRegistry } from '../../base/upstreams/registry.ts'
import { LingeringHolds } from './lingering-holds.ts'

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
  private readonly holds: LingeringHolds<RouteKey>
  /** Maps each endpoint that has a TLS upstream to the function that releases its hold. */
  private readonly servedEndpoints = new Map<RouteKey, () => void>()

  constructor(options: TlsEndpointAdvertiserOptions) {
    this.options = options
    this.holds = new LingeringHolds(options.lingerMs)
  }

  /**
   * Updates whether the endpoint is advertised as TLS passthrough. Call this when its local
   * upstreams change.
   */
  update(routeKey: RouteKey): void {
    const upstreams = this.options.registry.getUpstreams(routeKey)
    const release = this.servedEndpoints.get(routeKey)
    if (upstreams.some(({ announcement }) => announcement.features.has('serves-tls'))) {
      if (release === undefined) this.servedEndpoints.set(routeKey, this.retain(routeKey))
    } else {
      release?.()
      this.servedEndpoints.delete(routeKey)
    }
  }

  /** Advertises the endpoint until `lingerMs` after the returned function is called. */
  retain(routeKey: RouteKey): () => void {
    const { membership } = this.options
    const wasAdvertised = this.holds.has(routeKey)
    const release = this.holds.add(routeKey, (wasLast) => {
      if (wasLast) membership.withdraw(tlsKey(routeKey))
    })
    if (!wasAdvertised) membership.advertise(tlsKey(routeKey), 'true')
    return release
  }
}
