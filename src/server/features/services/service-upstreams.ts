import { encodeTargetHeader } from '../../../announcement/target-header.ts'
import { parseTarget } from '../../../announcement/target.ts'
import type { RouteKey } from '../../../cluster/route-key.ts'
import type { HostPort } from '../../../std/host-port.ts'
import { routeKeyOf, splitRouteKey } from '../../tenants/route-key.ts'
import type { LocalUpstream } from '../../upstreams/upstream.ts'
import type { NodeServices } from '../feature.ts'
import type { Service } from './service-record.ts'
import { ServiceUpstream } from './service-upstream.ts'

/** A service in this process. */
interface Entry {
  readonly routeKey: RouteKey
  readonly network: RouteKey
  readonly target: string
  /** For each tunnel of the network, the call that unregisters the upstream of the service. */
  readonly upstreams: Map<LocalUpstream, () => void>
}

/**
 * Gives each service an upstream for every tunnel of its network in this process. From there on it
 * is an endpoint like any other: gossip, relays, holds and presence know nothing of services.
 *
 *     registry   site-a    [ tunnel ]
 *                acme-db   [ ServiceUpstream ─ "10.0.0.7:5432" ─▶ tunnel ]
 */
export class ServiceUpstreams {
  private readonly node: Pick<NodeServices, 'registry' | 'table'>
  private readonly entries = new Map<RouteKey, Entry>()
  private readonly byNetwork = new Map<RouteKey, Set<Entry>>()

  constructor(node: Pick<NodeServices, 'registry' | 'table'>) {
    this.node = node
    node.registry.watch((network) => {
      for (const entry of this.byNetwork.get(network) ?? []) this.follow(entry)
    })
  }

  countOf(network: RouteKey): number {
    return this.byNetwork.get(network)?.size ?? 0
  }

  /** The new upstreams come before the old ones go, so that a changed service is never offline. */
  set(routeKey: RouteKey, service: Service | undefined): void {
    const old = this.entries.get(routeKey)
    this.entries.delete(routeKey)
    this.node.table.networkOf.delete(routeKey)
    if (service !== undefined) this.add(routeKey, service)
    if (old === undefined) return
    const siblings = this.byNetwork.get(old.network)
    siblings?.delete(old)
    if (siblings?.size === 0) this.byNetwork.delete(old.network)
    for (const unregister of old.upstreams.values()) unregister()
  }

  private add(routeKey: RouteKey, { via, target }: Service): void {
    const network = routeKeyOf(splitRouteKey(routeKey).tenantId, via)
    const entry: Entry = { routeKey, network, target, upstreams: new Map() }
    this.entries.set(routeKey, entry)
    this.byNetwork.set(network, (this.byNetwork.get(network) ?? new Set()).add(entry))
    this.node.table.networkOf.set(routeKey, network)
    this.follow(entry)
  }

  /** Other listeners of the network's endpoint would pass the header on to their service. */
  private follow(entry: Entry): void {
    const { registry } = this.node
    const { routeKey, network, upstreams } = entry
    const tunnels = new Set(registry.upstreamsOf(network).filter((one) => one.dialsTargets))
    for (const tunnel of tunnels) {
      if (upstreams.has(tunnel)) continue
      // Noted first: the registry calls its watchers, which come back here if services form a ring.
      upstreams.set(tunnel, () => {})
      upstreams.set(tunnel, registry.add(routeKey, this.upstreamOf(entry, tunnel)))
    }
    for (const [tunnel, unregister] of upstreams) {
      if (tunnels.has(tunnel)) continue
      upstreams.delete(tunnel)
      unregister()
    }
  }

  private upstreamOf({ routeKey, target }: Entry, tunnel: LocalUpstream): ServiceUpstream {
    const { endpointId: id } = splitRouteKey(routeKey)
    const caller = `service ${id}`
    const header = encodeTargetHeader({ target: parseTarget(target) as HostPort, caller })
    return new ServiceUpstream(tunnel, { id, header, registry: this.node.registry })
  }
}
