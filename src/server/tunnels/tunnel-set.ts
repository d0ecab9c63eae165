import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { Counter } from '#io/metrics/counter.ts'
import type { Metrics } from '#io/metrics/metrics.ts'
import { ExpectedListeners, type ListenerRef } from './rebalancing/expected-listeners.ts'
import type { Tunnel } from './tunnel.ts'

/**
 * A listener's second tunnel within this time is treated as a duplicate from a concurrent
 * handshake. After this time, a second tunnel means that the first is broken and this node has not
 * noticed yet.
 */
const JUST_OPENED_WINDOW_MS = 2_000

/**
 * The interval between reconnect requests to listeners while draining: 200 per second, which one
 * slow core can accept with TLS. A shutdown is faster only if its deadline requires that.
 */
const DRAIN_INTERVAL_MS = 5
const ANNOUNCE_INTERVAL_MS = 2

/**
 * How long before the shutdown deadline the node stops routing requests to tunnels whose endpoint
 * is served by another node.
 */
const DEREGISTER_LEAD_MS = 5_000
/**
 * How long before the shutdown deadline tunnels are force-closed, even with requests in flight, so
 * that their listeners reconnect to another node.
 */
const FORCE_CLOSE_LEAD_MS = 1_000

/** How long a listener has to reconnect if its tunnel must close, as on a stopping node. */
const RECONNECT_TIMEOUT_MS = 15_000

/**
 * The options for draining a tunnel while the node keeps running. The tunnel is never force-closed.
 * It may be its endpoint's last, so it keeps serving through a reconnect storm or a short outage of
 * the load balancer. It closes eventually, because a tunnel limit may keep out its replacement.
 */
const REBALANCE_DRAIN_OPTIONS = {
  hasOthers: true,
  isServedElsewhere: () => false,
  reconnectWithinMs: 300_000,
  deregisterAfterMs: 60_000,
  forceCloseAfterMs: Number.POSITIVE_INFINITY,
} as const

export interface DrainOptions {
  /** Whether there is another node that listeners can reconnect to. */
  readonly hasOthers: boolean
  /** Whether another node has an upstream for the endpoint. */
  readonly isServedElsewhere: (routeKey: RouteKey) => boolean
  readonly withinMs: number
  /**
   * True if only this worker is stopping. The node's other workers are then told to expect its
   * listeners.
   */
  readonly isWorkerShutdown?: boolean
}

/**
 * A request to make `count` randomly chosen listeners reconnect. It is plain, serializable data.
 */
export type RebalanceRequest =
  /** The node has too many upstreams compared with its peers. */
  | { readonly reason: 'node-has-too-many'; readonly count: number }
  /** The worker has too many upstreams. The node's other workers may also take them. */
  | { readonly reason: 'worker-has-too-many'; readonly count: number }
  /**
   * A peer has requested more upstreams (see UpstreamDemand). `there` lists the endpoints that the
   * peer already serves.
   */
  | { readonly reason: 'peer-seeks'; readonly count: number; readonly there: readonly RouteKey[] }

/**
 * A reconnect request that applies to the whole node, and is therefore forwarded to its workers.
 */
export type NodeRedialRequest =
  | RebalanceRequest
  /**
   * An operator is draining the node. All listeners are asked to reconnect to other nodes, unless
   * `stopDraining` is called first.
   */
  | { readonly reason: 'node-drains' }

/**
 * Why listeners are asked to reconnect. The reason determines which listeners are asked, and how
 * quickly.
 */
export type RedialReason =
  | NodeRedialRequest
  /**
   * Another node has become reachable. Listeners that want a tunnel to a second node reconnect in
   * order to find it.
   */
  | { readonly reason: 'peer-joined' }
  /** The listener must reconnect with a fresh token, to this node or another. */
  | { readonly reason: 'token-expires'; readonly tunnel: Tunnel }
  | { readonly reason: 'operator-asks'; readonly tunnel: Tunnel }
  /**
   * The node has a warning for the listener. Warnings can only be delivered in a handshake, so the
   * listener must reconnect.
   */
  | { readonly reason: 'has-notice'; readonly tunnel: Tunnel }
  /**
   * An unresponsive tunnel has recovered, but the node is draining or has reached a tunnel limit in
   * the meantime.
   */
  | { readonly reason: 'lost-its-place'; readonly tunnel: Tunnel }
  /**
   * The node is about to shut down. Make-before-break listeners reconnect to other nodes now, and
   * keep serving in the meantime.
   */
  | ({ readonly reason: 'stops-soon' } & DrainOptions)
  /** The node is shutting down. All remaining listeners are asked to reconnect to other nodes. */
  | ({ readonly reason: 'stops' } & DrainOptions)

/**
 * Tracks a node's tunnels, and asks their listeners to reconnect when the node drains or
 * rebalances.
 */
export class TunnelSet {
  private readonly tunnels = new Set<Tunnel>()
  /** The tunnels of each listener that announces an id. */
  private readonly tunnelsByListener = new Map<string, Set<Tunnel>>()
  /** Tunnels whose listeners would open another if there were more nodes. */
  private readonly tunnelsWantingMoreNodes = new Set<Tunnel>()
  /** Tunnels whose listeners were asked to reconnect with a fresh token. */
  private readonly renewingTunnels = new Set<Tunnel>()
  /** Tunnels that were already drained in the first shutdown phase (`stops-soon`). */
  private readonly earlyDrainedTunnels = new Set<Tunnel>()
  /** Listeners that this node's other workers have asked to reconnect. */
  readonly expectedListeners = new ExpectedListeners()
  private readonly rebalancedCounter: Counter
  private onEmpty: (() => void) | undefined
  private readonly drainCancellers: (() => void)[] = []
  private stopRedials = (): void => {}
  private stopNodeAnnouncement = (): void => {}
  private onRedialRequested: (listeners: readonly ListenerRef[]) => void = () => {}

  constructor(metrics: Metrics) {
    this.rebalancedCounter = metrics.counter(
      'piko_upstreams_rebalanced_total',
      'Upstreams that were asked to reconnect to a less loaded node.',
    )
    metrics.watchQueues('agent', () => Array.from(this.tunnels, ({ backlog }) => backlog))
    metrics.gauge(
      'piko_upstreams_open_streams',
      "Requests and connections in flight on this node's tunnels.",
      () => this.streamCount,
    )
    metrics.gauge(
      'piko_upstreams_silent_tunnels',
      'Tunnels whose listener has stopped responding. Their streams are kept open in case ' +
        'the listener recovers.',
      () => [...this.tunnels].filter(({ isUnresponsive }) => isUnresponsive).length,
    )
  }

  /**
   * Adds a tunnel. If `wantsMoreNodes` is true, its listener is asked to reconnect when another
   * node joins.
   */
  add(tunnel: Tunnel, wantsMoreNodes: boolean): void {
    this.tunnels.add(tunnel)
    const { listenerId } = tunnel.announcement
    if (listenerId !== '') {
      const siblings = this.tunnelsByListener.get(listenerId) ?? new Set()
      this.tunnelsByListener.set(listenerId, siblings.add(tunnel))
    }
    if (wantsMoreNodes) this.tunnelsWantingMoreNodes.add(tunnel)
  }

  remove(tunnel: Tunnel): void {
    this.tunnels.delete(tunnel)
    this.tunnelsWantingMoreNodes.delete(tunnel)
    this.renewingTunnels.delete(tunnel)
    this.earlyDrainedTunnels.delete(tunnel)
    const siblings = this.tunnelsByListener.get(tunnel.announcement.listenerId)
    siblings?.delete(tunnel)
    if (siblings?.size === 0) this.tunnelsByListener.delete(tunnel.announcement.listenerId)
    if (this.tunnels.size === 0) this.onEmpty?.()
  }

  /**
   * Notifies listeners of a new node, so that those who lost a tunnel when the cluster shrank need
   * not poll. The notifications are staggered, because each may cause a dial.
   */
  announceNodeJoined(nodeCount: number): void {
    this.stopNodeAnnouncement()
    const tunnels = this.activeTunnels.filter((tunnel) => !this.tunnelsWantingMoreNodes.has(tunnel))
    this.stopNodeAnnouncement = stagger(tunnels, {
      withinMs: tunnels.length * ANNOUNCE_INTERVAL_MS,
      visit: (tunnel) => tunnel.announceNodeJoined(nodeCount),
    })
  }

  /**
   * Asks listeners to reconnect. Unless the node is stopping, in-flight requests have no deadline.
   */
  redial(request: RedialReason): void {
    switch (request.reason) {
      case 'node-has-too-many':
        return this.rebalance(pickRandom(this.activeTunnels, request.count))
      case 'worker-has-too-many': {
        const tunnels = pickRandom(this.activeTunnels, request.count)
        this.onRedialRequested(tunnels.map(toListenerRef))
        return this.rebalance(tunnels)
      }
      case 'peer-seeks':
        return this.rebalance(
          pickTunnelsForPeer(this.activeTunnels, request.count, new Set(request.there)),
        )
      case 'node-drains':
        this.drainCancellers.push(this.drainOneByOne(this.activeTunnels))
        return
      case 'peer-joined':
        // Restart the reconnect requests from the beginning. Tunnels stay in the set until they
        // close, so any that were not reached the previous time are included.
        this.stopRedials()
        this.stopRedials = this.drainOneByOne([...this.tunnelsWantingMoreNodes])
        return
      case 'token-expires':
        this.renewingTunnels.add(request.tunnel)
        this.onRedialRequested([toListenerRef(request.tunnel)])
        return request.tunnel.renew()
      case 'has-notice':
        return request.tunnel.drain(REBALANCE_DRAIN_OPTIONS)
      case 'operator-asks':
      case 'lost-its-place':
        return request.tunnel.drain({
          ...REBALANCE_DRAIN_OPTIONS,
          reconnectWithinMs: RECONNECT_TIMEOUT_MS,
        })
      case 'stops-soon': {
        this.stopDraining()
        const makeBeforeBreakTunnels = [...this.tunnels].filter(
          ({ isMakeBeforeBreak }) => isMakeBeforeBreak,
        )
        for (const tunnel of makeBeforeBreakTunnels) this.earlyDrainedTunnels.add(tunnel)
        return this.drainForShutdown(makeBeforeBreakTunnels, request)
      }
      case 'stops': {
        const remainingTunnels = [...this.tunnels].filter(
          (tunnel) => !request.hasOthers || !this.earlyDrainedTunnels.has(tunnel),
        )
        return this.drainForShutdown(remainingTunnels, request)
      }
    }
  }

  /** Cancels a drain. Listeners that have not been asked to reconnect yet stay connected. */
  stopDraining(): void {
    for (const stop of this.drainCancellers.splice(0)) stop()
    this.earlyDrainedTunnels.clear()
  }

  has(tunnel: Tunnel): boolean {
    return this.tunnels.has(tunnel)
  }

  /** Resolves once all tunnels have closed. */
  async waitUntilEmpty(): Promise<void> {
    if (this.tunnels.size > 0) await new Promise<void>((resolve) => (this.onEmpty = resolve))
  }

  /** Sets the callback for listeners that are asked to reconnect and may return to this node. */
  watchRedials(onRedialRequested: (listeners: readonly ListenerRef[]) => void): void {
    this.onRedialRequested = onRedialRequested
  }

  /** Whether the listener was asked to reconnect and may return to this node. */
  isReconnectExpected(listener: ListenerRef): boolean {
    if (this.expectedListeners.has(listener, performance.now())) return true
    const { routeKey, listenerId } = listener
    for (const { routeKey: renewingKey, announcement } of this.renewingTunnels) {
      if (renewingKey === routeKey && announcement.listenerId === listenerId) return true
    }
    return false
  }

  /** Whether the listener has an active tunnel that was opened within JUST_OPENED_WINDOW_MS. */
  hasJustOpened(listener: ListenerRef): boolean {
    return this.hasActiveTunnel(listener, performance.now() - JUST_OPENED_WINDOW_MS)
  }

  /** Whether the listener has an active (not draining) tunnel that was opened after `sinceMs`. */
  hasActiveTunnel(
    { routeKey, listenerId }: ListenerRef,
    sinceMs = Number.NEGATIVE_INFINITY,
  ): boolean {
    for (const tunnel of this.tunnelsByListener.get(listenerId) ?? []) {
      const isActive = tunnel.isActive && !this.renewingTunnels.has(tunnel)
      if (isActive && tunnel.routeKey === routeKey && tunnel.openedAtMs > sinceMs) return true
    }
    return false
  }

  get count(): number {
    return this.tunnels.size
  }

  all(): Iterable<Tunnel> {
    return this.tunnels
  }

  /** Requests and connections in flight on all tunnels. */
  get streamCount(): number {
    let count = 0
    for (const tunnel of this.tunnels) count += tunnel.streamCount
    return count
  }

  /** The number of active tunnels, excluding those that are draining or unresponsive. */
  get activeCount(): number {
    let count = 0
    for (const tunnel of this.tunnels) if (tunnel.isActive) count += 1
    return count
  }

  /** Closes every tunnel, aborting in-flight requests. */
  end(): void {
    this.stopDraining()
    this.stopRedials()
    this.stopNodeAnnouncement()
    for (const tunnel of this.tunnels) tunnel.end()
  }

  private get activeTunnels(): Tunnel[] {
    return [...this.tunnels].filter(({ isActive }) => isActive)
  }

  private rebalance(tunnels: readonly Tunnel[]): void {
    for (const tunnel of tunnels) tunnel.drain(REBALANCE_DRAIN_OPTIONS)
    this.rebalancedCounter.inc(tunnels.length)
  }

  /** Drains the tunnels one at a time. Returns a function that cancels the rest. */
  private drainOneByOne(tunnels: readonly Tunnel[]): () => void {
    return stagger(tunnels, {
      withinMs: tunnels.length * DRAIN_INTERVAL_MS,
      visit: (tunnel) => {
        if (this.tunnels.has(tunnel) && tunnel.isActive) tunnel.drain(REBALANCE_DRAIN_OPTIONS)
      },
    })
  }

  /**
   * Drains the tunnels for shutdown. The drains are staggered over at most half of the time left,
   * to avoid a thundering herd on the other nodes.
   */
  private drainForShutdown(
    tunnels: readonly Tunnel[],
    { hasOthers, isServedElsewhere, withinMs, isWorkerShutdown = false }: DrainOptions,
  ): void {
    if (tunnels.length === 0) return
    const nowMs = performance.now()
    const deregisterAtMs = nowMs + Math.max(withinMs / 2, withinMs - DEREGISTER_LEAD_MS)
    const forceCloseAtMs = nowMs + Math.max(withinMs * 0.75, withinMs - FORCE_CLOSE_LEAD_MS)
    const stop = stagger(tunnels, {
      withinMs: hasOthers ? Math.min(tunnels.length * DRAIN_INTERVAL_MS, withinMs / 2) : 0,
      visit: (tunnel) => {
        if (!this.tunnels.has(tunnel)) return
        if (isWorkerShutdown) this.onRedialRequested([toListenerRef(tunnel)])
        tunnel.drain({
          hasOthers,
          isServedElsewhere: () => isServedElsewhere(tunnel.routeKey),
          reconnectWithinMs: RECONNECT_TIMEOUT_MS,
          deregisterAfterMs: deregisterAtMs - performance.now(),
          forceCloseAfterMs: forceCloseAtMs - performance.now(),
        })
      },
    })
    this.drainCancellers.push(stop)
  }
}

/**
 * Randomly picks up to `count` make-before-break tunnels to hand over to a peer. Endpoints in
 * `peerEndpoints` are picked last, since their listeners may already have a tunnel to that peer.
 */
function pickTunnelsForPeer(
  tunnels: Tunnel[],
  count: number,
  peerEndpoints: ReadonlySet<RouteKey>,
): Tunnel[] {
  const candidates = tunnels.filter(({ isMakeBeforeBreak }) => isMakeBeforeBreak)
  const tunnelsNewToPeer = candidates.filter(({ routeKey }) => !peerEndpoints.has(routeKey))
  const tunnelsServedByPeer = candidates.filter(({ routeKey }) => peerEndpoints.has(routeKey))
  const preferredTunnels = pickRandom(tunnelsNewToPeer, count)
  return [...preferredTunnels, ...pickRandom(tunnelsServedByPeer, count - preferredTunnels.length)]
}

/** Removes up to `count` random entries from `tunnels` and returns them. */
function pickRandom(tunnels: Tunnel[], count: number): Tunnel[] {
  const pickOne = (): Tunnel[] => tunnels.splice(Math.floor(Math.random() * tunnels.length), 1)
  return Array.from({ length: Math.min(count, tunnels.length) }, pickOne).flat()
}

function toListenerRef({ routeKey, announcement }: Tunnel): ListenerRef {
  return { routeKey, listenerId: announcement.listenerId }
}

interface StaggerOptions<Item> {
  /** All items are visited within this time. */
  readonly withinMs: number
  readonly visit: (item: Item) => void
}

/**
 * Calls `visit` once for each item, spread evenly over `withinMs` with jitter. If `withinMs` is 0,
 * all calls are made immediately. Returns a function that cancels the remaining calls.
 */
function stagger<Item>(
  items: readonly Item[],
  { withinMs, visit }: StaggerOptions<Item>,
): () => void {
  if (withinMs === 0) {
    for (const item of items) visit(item)
    return () => {}
  }
  const slotMs = withinMs / items.length
  const timers = items.map((item, index) =>
    setTimeout(() => visit(item), (index + Math.random()) * slotMs),
  )
  return () => {
    for (const timer of timers) clearTimeout(timer)
  }
}
