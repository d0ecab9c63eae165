import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import type { ClusterNode } from '#core/routing-table/node.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import {
  endPin,
  isolatesClients,
  type ConnectionPin,
  type PinnedRequest,
} from '../../base/upstreams/connection-pin.ts'
import type { EndpointRegistry } from '../../base/upstreams/registry.ts'
import type { UpstreamSearch, Upstream } from '../../base/upstreams/upstream.ts'
import type { RelayedPin } from '../../cluster/relay/preamble.ts'

export interface PinRouterOptions {
  readonly registry: EndpointRegistry
  readonly table: ClusterTable
  /** Returns a relay upstream for the request. */
  readonly relay: (
    node: ClusterNode,
    search: UpstreamSearch,
    pinning: RelayedPin | undefined,
  ) => Upstream
  /** Sends a connection pinning update to a node, without a request. */
  readonly notify: (node: ClusterNode, routeKey: RouteKey, pinning: RelayedPin) => void
}

/**
 * Finds an upstream for a request that uses connection-based authentication. A pinned connection
 * goes to the upstream where it logged in. An unpinned connection goes to an agent that isolates
 * logins between clients. Go Piko agents do not: they reuse one client's authenticated connection
 * for the next client.
 */
export class PinRouter {
  private readonly options: PinRouterOptions

  constructor(options: PinRouterOptions) {
    this.options = options
  }

  pick(search: UpstreamSearch, pinning: PinnedRequest): Upstream | undefined {
    pinning.pendingPin = undefined
    pinning.sendsConnectionId = false
    if (pinning.pin !== undefined) return this.pickPinned(search, pinning, pinning.pin)
    return this.pickTunnel(search, pinning) ?? this.pickNode(search, pinning)
  }

  /**
   * Tells the agent that a pinned client connection has closed, so that it closes the matching
   * service connection.
   */
  ended(routeKey: RouteKey, pin: ConnectionPin, connectionId: string): void {
    const { table, notify } = this.options
    if (pin.kind === 'tunnel') return endPin(pin.tunnel, connectionId)
    const node = table.getCandidates(routeKey).find(({ id }) => id === pin.nodeId)
    if (node !== undefined) notify(node, routeKey, { step: 'over', connectionId })
  }

  private pickPinned(
    search: UpstreamSearch,
    pinning: PinnedRequest,
    pin: ConnectionPin,
  ): Upstream | undefined {
    if (pin.kind === 'tunnel') {
      pinning.sendsConnectionId = true
      return pin.tunnel.canOpenStream ? pin.tunnel : undefined
    }
    const nodes = this.options.table.getCandidates(search.routeKey)
    const node = nodes.find(({ id }) => id === pin.nodeId)
    if (node === undefined || search.triedNodes.has(node.id)) return undefined
    return this.options.relay(node, search, toRelayedPin(pinning, 'pinned'))
  }

  private pickTunnel({ routeKey }: UpstreamSearch, pinning: PinnedRequest): Upstream | undefined {
    const { registry } = this.options
    const tunnel = registry.pickMatching(routeKey, ({ announcement }) =>
      isolatesClients(announcement),
    )
    if (tunnel !== undefined && tunnel.announcement.features.has('connection-id')) {
      pinning.sendsConnectionId = true
      pinning.pendingPin = { kind: 'tunnel', tunnel }
    }
    return tunnel
  }

  /** Picks another node for a connection that is not pinned yet. */
  private pickNode(search: UpstreamSearch, pinning: PinnedRequest): Upstream | undefined {
    const { table, relay } = this.options
    const node = table.chooseNode(search.routeKey, performance.now(), search)
    if (node === undefined) return undefined
    pinning.pendingPin = { kind: 'node', nodeId: node.id }
    return relay(node, search, toRelayedPin(pinning, 'first'))
  }
}

function toRelayedPin({ clientConnection }: PinnedRequest, step: 'first' | 'pinned'): RelayedPin {
  return clientConnection === undefined
    ? { step: 'single' }
    : { step, connectionId: clientConnection.connectionId }
}
