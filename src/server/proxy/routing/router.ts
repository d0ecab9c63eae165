import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import type { ClusterNode } from '#core/routing-table/node.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { Counter } from '#io/metrics/counter.ts'
import type { Family } from '#io/metrics/family.ts'
import type { Metrics } from '#io/metrics/metrics.ts'
import { ERROR_REPLIES, type LocalReply } from '#io/net/http/local-reply.ts'
import { SESSION_GONE } from '../../ingress/balancing/listener-selector.ts'
import { NOOP_STREAM_HANDLER, type ConnectionPin } from '../../base/upstreams/connection-pin.ts'
import type { EndpointRegistry } from '../../base/upstreams/registry.ts'
import type { Upstream, UpstreamSearch } from '../../base/upstreams/upstream.ts'
import { EndpointHolds, type HoldOptions } from './endpoint-holds.ts'
import { type BalancedSearch, ListenerRouter } from './listener-router.ts'
import { PinRouter } from './pin-router.ts'
import { type RelayedPin, type RelayPreamble } from '../../cluster/relay/preamble.ts'
import type { RelaySessions } from '../../cluster/relay/relay-sessions.ts'
import type { ServiceUnreachableCallback } from '../../cluster/relay/relay-upstream.ts'
import type { ResumeRefusal } from '#io/mux/resume/listener-searches.ts'
import {
  type FoundPath,
  UNAVAILABLE,
  type PathRace,
  racePaths,
} from '../../base/upstreams/race-paths.ts'

export interface RouterOptions {
  readonly registry: EndpointRegistry
  readonly table: ClusterTable
  readonly relays: Pick<RelaySessions, 'createUpstream' | 'hasSessionTo' | 'getInFlightCount'>
  readonly metrics: Metrics
  /** How long to hold a request for an endpoint that has just lost its upstreams. */
  readonly holdMs: number
}

/**
 * Finds an upstream for a request: a local tunnel that keeps up, or else a node that has one.
 * Each node is tried once.
 */
export class Router {
  /** The number of requests and connections relayed to other nodes, including departed ones. */
  relayedCount = 0
  private readonly registry: EndpointRegistry
  private readonly table: ClusterTable
  private readonly relays: RouterOptions['relays']
  private readonly holds: EndpointHolds
  private readonly remoteRequestCounters: Family<Counter>
  private readonly pinRouter: PinRouter
  private readonly listenerRouter: ListenerRouter

  constructor({ registry, table, relays, metrics, holdMs }: RouterOptions) {
    this.holds = new EndpointHolds(holdMs)
    this.registry = registry
    this.table = table
    this.relays = relays
    this.remoteRequestCounters = metrics.counterFamily(
      'piko_upstreams_remote_requests_total',
      'Requests and connections relayed to other nodes.',
      ['node_id'],
    )
    table.watch({ nodeRemoved: (id) => this.remoteRequestCounters.remove(id) })
    this.listenerRouter = new ListenerRouter({
      registry,
      table,
      metrics,
      getInFlightCount: (nodeId) => relays.getInFlightCount(nodeId),
      relay: (node, search, { id, onUnreachable }) =>
        this.createRelayUpstream(
          node,
          search,
          { listenerId: id === '' ? undefined : id },
          onUnreachable,
        ),
    })
    this.pinRouter = new PinRouter({
      registry,
      table,
      relay: (node, search, pinning) => this.relay(node, search, pinning),
      notify: (node, routeKey, pinning) => {
        // Do not open a relay session just to release a pin. A node without a session either has no
        // pin or is down.
        if (!this.relays.hasSessionTo(node.id)) return
        const preamble = {
          routeKey,
          clientAddress: '',
          tenantId: '',
          kind: 'request',
          pinning,
        } as const
        this.relays.createUpstream(node, preamble, () => {}).open(NOOP_STREAM_HANDLER)
      },
    })
  }

  /**
   * Whether an upstream is likely to become available soon, so that the request should wait for
   * one.
   */
  mayReconnectSoon({ routeKey, selector }: BalancedSearch): boolean {
    return (
      selector?.requiresSessionListener === true ||
      this.table.disappearedRecently(routeKey, performance.now()) ||
      this.registry.getUpstreams(routeKey).some(({ hasDisconnected }) => hasDisconnected === true)
    )
  }

  /** Returns the error reply for a request that has no upstream. */
  noUpstreamReply({ routeKey, pinning, selector }: BalancedSearch): LocalReply {
    if (!this.isServed(routeKey)) return ERROR_REPLIES.noUpstream
    if (pinning !== undefined) return ERROR_REPLIES.sharedLogin
    if (selector?.requiresSessionListener !== true) {
      const isBusy = this.registry.getUpstreams(routeKey).some((upstream) => upstream.isBusy)
      return isBusy ? ERROR_REPLIES.agentOverloaded : ERROR_REPLIES.noUpstream
    }
    this.listenerRouter.recordOutcome(selector, 'lost')
    return SESSION_GONE
  }

  /** Whether the endpoint has any upstreams, on this node or another. */
  isServed(routeKey: RouteKey): boolean {
    return this.registry.has(routeKey) || this.table.getCandidates(routeKey).length > 0
  }

  /** Queues a request until its endpoint has an upstream. See `EndpointHolds.add`. */
  hold(routeKey: RouteKey, resume: () => void, holdOptions?: HoldOptions): number | undefined {
    const restartDeadlineMs = this.table.getRestartDeadlineMs(routeKey, performance.now())
    return this.holds.add(routeKey, resume, { ...holdOptions, restartDeadlineMs })
  }

  /** Releases a pin after its client connection has closed. */
  onPinEnded(routeKey: RouteKey, pin: ConnectionPin, connectionId: string): void {
    this.pinRouter.ended(routeKey, pin, connectionId)
  }

  /**
   * Resumes an endpoint's waiting requests. Call when the endpoint gains a local or remote
   * upstream.
   */
  onEndpointAvailable(routeKey: RouteKey): void {
    this.holds.resumeRequests(routeKey)
  }

  /**
   * Picks an upstream for the request. Upstreams that recently failed to reach their service are
   * used only as a last resort.
   */
  pick(search: BalancedSearch): Upstream | undefined {
    const { routeKey, pinning, selector } = search
    if (pinning !== undefined) return this.pinRouter.pick(search, pinning)
    if (selector !== undefined) {
      const listeners = this.table.listeners.get(routeKey)
      if (listeners !== undefined) return this.listenerRouter.pick(search, selector, listeners)
    }
    const localUpstream = this.registry.pick(routeKey)
    if (localUpstream?.isBusy === true) return this.pickSpare(search) ?? localUpstream
    const healthyUpstream = localUpstream ?? this.pickNode(search)
    if (healthyUpstream !== undefined || search.healthyOnly === true) return healthyUpstream
    return this.registry.pickEjected(routeKey)
  }

  /** Opens a new path to the listener that has a connection. Any owner may have its tunnel. */
  async findPath(routeKey: RouteKey, race: PathRace): Promise<FoundPath | ResumeRefusal> {
    if (!this.isServed(routeKey)) return { ...UNAVAILABLE, isOffline: true }
    const { clientIp: clientAddress, request: pathRequest } = race
    const preamble = {
      routeKey,
      clientAddress,
      tenantId: '',
      kind: 'connection',
      pathRequest,
    } as const
    const owners = this.table
      .getCandidates(routeKey)
      .map((node) => this.relays.createUpstream(node, preamble, () => {}))
    return racePaths([...this.registry.getUpstreams(routeKey), ...owners], race)
  }

  /** Looks for an alternative to a busy local agent. */
  private pickSpare(search: UpstreamSearch): Upstream | undefined {
    const { routeKey, triedNodes } = search
    const localUpstream = this.registry.pickSpare(routeKey)
    if (localUpstream !== undefined) return localUpstream
    const constraints = { triedNodes, healthyOnly: true }
    const node = this.table.chooseNode(routeKey, performance.now(), constraints)
    return node === undefined || node.isLeaving ? undefined : this.relay(node, search)
  }

  private pickNode(search: UpstreamSearch): Upstream | undefined {
    const node = this.table.chooseNode(search.routeKey, performance.now(), search)
    return node === undefined ? undefined : this.relay(node, search)
  }

  private relay(node: ClusterNode, search: UpstreamSearch, pinning?: RelayedPin): Upstream {
    const { routeKey, triedNodes } = search
    triedNodes.add(node.id)
    return this.createRelayUpstream(node, search, { pinning }, (hasOtherUpstream) => {
      if (hasOtherUpstream) triedNodes.delete(node.id)
      else this.table.recordServiceFailure(node.id, routeKey, performance.now())
    })
  }

  private createRelayUpstream(
    node: ClusterNode,
    search: UpstreamSearch,
    routing: Pick<RelayPreamble, 'pinning' | 'listenerId'>,
    onServiceUnreachable: ServiceUnreachableCallback,
  ): Upstream {
    const { routeKey, kind, proxyHeader, verifiedCaller } = search
    const hasTarget = search.targetHeader !== undefined
    if (!node.isWorker) {
      this.relayedCount += 1
      this.remoteRequestCounters.withLabels(node.id).inc()
    }
    const preamble = {
      routeKey,
      clientAddress: search.clientIp,
      kind,
      tenantId: '',
      verifiedCaller,
      trace: search.trace?.attemptContext,
      proxyHeader,
      hasLateTrailers: search.hasLateTrailers === true,
      hasTarget,
      pathRequest: search.resumeOffer,
      ...routing,
    }
    // For a network endpoint, one unreachable target is not a service failure: other targets may
    // still be reachable.
    return this.relays.createUpstream(node, preamble, hasTarget ? () => {} : onServiceUnreachable)
  }
}
