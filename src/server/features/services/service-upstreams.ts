import { createHash } from 'node:crypto'
import type { AgentAnnouncement } from '../../../announcement/agent-announcement.ts'
import type { AgentFeature } from '../../../announcement/features.ts'
import { encodeTargetHeader } from '../../../announcement/target-header.ts'
import { parseTarget } from '../../../announcement/target.ts'
import type { RouteKey } from '../../../cluster/route-key.ts'
import type { HostPort } from '../../../std/host-port.ts'
import type { Stream, StreamHandler } from '../../../yamux/session.ts'
import { routeKeyOf, splitRouteKey } from '../../tenants/route-key.ts'
import type { EndpointRegistry } from '../../upstreams/registry.ts'
import type { LocalUpstream } from '../../upstreams/upstream.ts'
import type { NodeServices } from '../feature.ts'
import type { Service } from './service-record.ts'

/** A service in this process. */
interface Entry {
  readonly routeKey: RouteKey
  readonly network: RouteKey
  readonly target: string
  readonly isHttp: boolean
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

  private add(routeKey: RouteKey, { via, target, protocol }: Service): void {
    const network = routeKeyOf(splitRouteKey(routeKey).tenantId, via)
    const isHttp = protocol === 'http'
    const entry: Entry = { routeKey, network, target, isHttp, upstreams: new Map() }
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

  private upstreamOf({ routeKey, target, isHttp }: Entry, tunnel: LocalUpstream): ServiceUpstream {
    const { endpointId: id } = splitRouteKey(routeKey)
    const caller = `service ${id}`
    const header = encodeTargetHeader({ target: parseTarget(target) as HostPort, caller })
    return new ServiceUpstream(tunnel, { id, header, isHttp, registry: this.node.registry })
  }
}

/** The agent joins each stream to a connection of its own, and reads none of its bytes. */
const FEATURES = new Set<AgentFeature>(['confirms-connections', 'connection-per-stream'])
const TCP_FEATURES = new Set<AgentFeature>([...FEATURES, 'tcp-only'])

interface ServiceUpstreamOptions {
  /** The endpoint of the service. */
  readonly id: string
  /** Names the target to the agent (announcement/target-header.ts). */
  readonly header: Uint8Array
  readonly isHttp: boolean
  readonly registry: Pick<EndpointRegistry, 'serviceUnreachable'>
}

/** A tunnel of a network as an upstream of one service: each stream begins with its target. */
class ServiceUpstream implements LocalUpstream {
  readonly confirms = true
  readonly agent: AgentAnnouncement
  /** Differs for each service, so that a target that is down ejects no other. */
  readonly listenerId: string
  readonly remoteAddress: string
  private readonly tunnel: LocalUpstream
  private readonly options: ServiceUpstreamOptions

  constructor(tunnel: LocalUpstream, options: ServiceUpstreamOptions) {
    const hash = createHash('sha256').update(tunnel.listenerId).update(options.id)
    this.listenerId = hash.digest('hex').slice(0, tunnel.listenerId.length)
    const features = options.isHttp ? FEATURES : TCP_FEATURES
    this.agent = { ...tunnel.agent, listenerId: this.listenerId, features }
    this.remoteAddress = tunnel.remoteAddress
    this.tunnel = tunnel
    this.options = options
  }

  get canOpen(): boolean {
    return this.tunnel.canOpen
  }

  get streamCount(): number {
    return this.tunnel.streamCount
  }

  open(handler: StreamHandler): Stream | undefined {
    const stream = this.tunnel.open({
      opened: () => handler.opened?.(),
      confirmed: () => handler.confirmed?.(),
      silent: (error) => handler.silent?.(error),
      data: (bytes) => handler.data(bytes),
      end: () => handler.end(),
      drain: () => handler.drain(),
      reset: (error) => {
        if (error.code === 'declined') this.options.registry.serviceUnreachable(this)
        handler.reset(error)
      },
    } satisfies Required<StreamHandler>)
    stream?.write(this.options.header)
    return stream
  }

  watchGone(gone: () => void): () => void {
    return this.tunnel.watchGone(gone)
  }
}
