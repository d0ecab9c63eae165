import type { RouteKey } from '../../cluster/route-key.ts'
import type { Counter } from '../../metrics/counter.ts'
import type { Metrics } from '../../metrics/metrics.ts'
import { ExpectedListeners, type ListenerName } from './expected-listeners.ts'
import type { Tunnel } from './tunnel.ts'

/**
 * A second tunnel of a listener within so long was dialled at the same time as the first. After a
 * longer time the listener has lost the first one and knows that before this node does.
 */
const JUST_OPENED_MS = 2_000

/** Between two listeners that are asked to leave: 200 of them a second. */
const DRAIN_NOTICE_MS = 5

/** The last of them is asked by then, however many there are: containers are killed soon. */
const MOVE_WITHIN_MS = 2_000

/** So long before the end of its time a leaving node sends no more requests to its listeners. */
const LAST_CALL_MS = 5_000
/** So long before, a tunnel ends although requests use it: its listener dials another node. */
const END_MS = 1_000

/** The notice to listeners that go elsewhere while the node stays. */
const SHED = {
  hasOthers: true,
  isServedElsewhere: () => false,
  lastCallMs: 60_000,
  endMs: Number.POSITIVE_INFINITY,
} as const

export interface DrainOptions {
  /** Whether there is another node to go to. */
  readonly hasOthers: boolean
  /** Whether another node has an upstream of the endpoint. */
  readonly isServedElsewhere: (routeKey: RouteKey) => boolean
  readonly withinMs: number
  /** Only this worker stops: the others of the node are told to expect its listeners. */
  readonly toWorkers?: boolean
}

/** A reason to ask so many listeners, drawn at random, to dial again. It is plain data. */
export type Rebalancing =
  /** The node has more than its share. */
  | { readonly reason: 'node-has-too-many'; readonly count: number }
  /** The worker has more than its share: the other workers of this node take them, too. */
  | { readonly reason: 'worker-has-too-many'; readonly count: number }
  /** Another node seeks upstreams (UpstreamDemand), and has some of the endpoints `there`. */
  | { readonly reason: 'peer-seeks'; readonly count: number; readonly there: readonly RouteKey[] }

/** A reason that concerns a node with all its workers, and so travels to them. */
export type NodeRedial =
  | Rebalancing
  /** An operator takes the node out of traffic: all listeners go, until `stay`. */
  | { readonly reason: 'node-drains' }

/** Why listeners are asked to dial again; the reason decides which of them, and how fast. */
export type RedialReason =
  | NodeRedial
  /** Another node can be reached: listeners that had no second node to dial look for it. */
  | { readonly reason: 'peer-joined' }
  /** The listener dials with a fresh token, this node or another. */
  | { readonly reason: 'token-expires'; readonly tunnel: Tunnel }
  | { readonly reason: 'operator-asks'; readonly tunnel: Tunnel }
  /** The node has a notice for the listener, which only a handshake carries. */
  | { readonly reason: 'has-notice'; readonly tunnel: Tunnel }
  /** The tunnel was silent, and the node does not take it back. */
  | { readonly reason: 'lost-its-place'; readonly tunnel: Tunnel }
  /** Listeners that open their next tunnel first do so now, and are served meanwhile. */
  | ({ readonly reason: 'stops-soon' } & DrainOptions)
  /** All other listeners go. */
  | ({ readonly reason: 'stops' } & DrainOptions)

/** The tunnels of a node, and how their listeners are sent to other nodes. */
export class TunnelSet {
  private readonly tunnels = new Set<Tunnel>()
  /** The tunnels of each listener that announces an id. */
  private readonly byListener = new Map<string, Set<Tunnel>>()
  /** Tunnels of listeners that would have another one if there were another node. */
  private readonly soleTunnels = new Set<Tunnel>()
  /** Tunnels of listeners that were asked to dial again with a fresh token. */
  private readonly renewing = new Set<Tunnel>()
  /** Tunnels that were asked to leave for `stops-soon`. */
  private readonly moved = new Set<Tunnel>()
  /** Listeners that other workers of this node have asked to dial again. */
  readonly expected = new ExpectedListeners()
  private readonly sentAway: Counter
  private emptied: (() => void) | undefined
  private readonly stopDrainNotices: (() => void)[] = []
  private stopRedials = (): void => {}
  private stopVacating = (): void => {}
  private asked: (listeners: readonly ListenerName[]) => void = () => {}

  constructor(metrics: Metrics) {
    this.sentAway = metrics.counter(
      'piko_upstreams_rebalanced_total',
      'Upstreams that were asked to go to a node with fewer of them.',
    )
    metrics.gauge(
      'piko_upstreams_open_streams',
      'Requests and connections in flight on the tunnels of this node.',
      () => this.streamCount,
    )
    metrics.gauge(
      'piko_upstreams_silent_tunnels',
      'Tunnels whose listener does not respond, and whose streams wait for it.',
      () => [...this.tunnels].filter(({ isSilent }) => isSilent).length,
    )
  }

  /** `isSoleTunnel`: the listener would have more tunnels if there were more nodes. */
  add(tunnel: Tunnel, isSoleTunnel: boolean): void {
    this.tunnels.add(tunnel)
    const { listenerId } = tunnel.agent
    if (listenerId !== '') {
      const siblings = this.byListener.get(listenerId) ?? new Set()
      this.byListener.set(listenerId, siblings.add(tunnel))
    }
    if (isSoleTunnel) this.soleTunnels.add(tunnel)
  }

  remove(tunnel: Tunnel): void {
    this.tunnels.delete(tunnel)
    this.soleTunnels.delete(tunnel)
    this.renewing.delete(tunnel)
    this.moved.delete(tunnel)
    const siblings = this.byListener.get(tunnel.agent.listenerId)
    siblings?.delete(tunnel)
    if (siblings?.size === 0) this.byListener.delete(tunnel.agent.listenerId)
    if (this.tunnels.size === 0) this.emptied?.()
  }

  /** Asks listeners to dial again. While the node stays, requests in flight may take any time. */
  redial(why: RedialReason): void {
    switch (why.reason) {
      case 'node-has-too-many':
        return this.rebalance(draw(this.staying, why.count))
      case 'worker-has-too-many': {
        const tunnels = draw(this.staying, why.count)
        this.asked(tunnels.map(nameOf))
        return this.rebalance(tunnels)
      }
      case 'peer-seeks':
        return this.rebalance(drawAbsentFirst(this.staying, why.count, new Set(why.there)))
      case 'node-drains':
        this.stopVacating = this.shedOneByOne(this.staying)
        return
      case 'peer-joined':
        // The set keeps each tunnel until it ends: the next node may join before all were asked.
        this.stopRedials()
        this.stopRedials = this.shedOneByOne([...this.soleTunnels])
        return
      case 'token-expires':
        this.renewing.add(why.tunnel)
        this.asked([nameOf(why.tunnel)])
        return why.tunnel.renew()
      case 'operator-asks':
      case 'has-notice':
      case 'lost-its-place':
        return why.tunnel.drain(SHED)
      case 'stops-soon': {
        if (why.toWorkers === true) this.asked(Array.from(this.tunnels, nameOf))
        const moving = [...this.tunnels].filter(({ movesFirst }) => movesFirst)
        for (const tunnel of moving) this.moved.add(tunnel)
        return this.sendAway(moving, why, MOVE_WITHIN_MS)
      }
      case 'stops': {
        const others = [...this.tunnels].filter((tunnel) => !this.moved.has(tunnel))
        return this.sendAway(others, why, Number.POSITIVE_INFINITY)
      }
    }
  }

  /** Undoes `node-drains` for the listeners that were not asked yet. */
  stay(): void {
    this.stopVacating()
  }

  /** Resolves when all tunnels are done. */
  async untilEmpty(): Promise<void> {
    if (this.tunnels.size > 0) await new Promise<void>((resolve) => (this.emptied = resolve))
  }

  /** Calls `asked` with listeners that are asked to dial again and may come back to this node. */
  onAsked(asked: (listeners: readonly ListenerName[]) => void): void {
    this.asked = asked
  }

  /** Whether the listener was asked to dial again, and may come back to this node. */
  isRenewing(listener: ListenerName): boolean {
    if (this.expected.has(listener, performance.now())) return true
    const { routeKey, listenerId } = listener
    for (const { routeKey: renewed, agent } of this.renewing) {
      if (renewed === routeKey && agent.listenerId === listenerId) return true
    }
    return false
  }

  /** Whether the listener opened a tunnel just now, and was not asked to leave it. */
  hasJustOpened(listener: ListenerName): boolean {
    return this.hasStaying(listener, performance.now() - JUST_OPENED_MS)
  }

  /** Whether the listener has a tunnel from after `sinceMs` that it was not asked to leave. */
  hasStaying({ routeKey, listenerId }: ListenerName, sinceMs = Number.NEGATIVE_INFINITY): boolean {
    for (const tunnel of this.byListener.get(listenerId) ?? []) {
      const isStaying = tunnel.isStaying && !this.renewing.has(tunnel)
      if (isStaying && tunnel.routeKey === routeKey && tunnel.openedMs > sinceMs) return true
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

  /** Upstreams that were not asked to go elsewhere. */
  get stayingCount(): number {
    let count = 0
    for (const tunnel of this.tunnels) if (tunnel.isStaying) count += 1
    return count
  }

  /** Ends every tunnel with the requests that are still on it. */
  end(): void {
    for (const stop of this.stopDrainNotices) stop()
    this.stopRedials()
    for (const tunnel of this.tunnels) tunnel.end()
  }

  private get staying(): Tunnel[] {
    return [...this.tunnels].filter(({ isStaying }) => isStaying)
  }

  private rebalance(tunnels: readonly Tunnel[]): void {
    for (const tunnel of tunnels) tunnel.drain(SHED)
    this.sentAway.inc(tunnels.length)
  }

  /** Returns a call that stops asking. */
  private shedOneByOne(tunnels: readonly Tunnel[]): () => void {
    return stagger(tunnels, {
      withinMs: tunnels.length * DRAIN_NOTICE_MS,
      visit: (tunnel) => {
        if (this.tunnels.has(tunnel) && tunnel.isStaying) tunnel.drain(SHED)
      },
    })
  }

  /**
   * Asks each listener to leave, one after the other so that the other nodes do not get all of them
   * at once, and the last one after `mostMs` at the latest.
   */
  private sendAway(
    tunnels: readonly Tunnel[],
    { hasOthers, isServedElsewhere, withinMs }: DrainOptions,
    mostMs: number,
  ): void {
    if (tunnels.length === 0) return
    const nowMs = performance.now()
    const lastCallAtMs = nowMs + Math.max(withinMs / 2, withinMs - LAST_CALL_MS)
    const endAtMs = nowMs + Math.max(withinMs * 0.75, withinMs - END_MS)
    const stop = stagger(tunnels, {
      withinMs: hasOthers ? Math.min(tunnels.length * DRAIN_NOTICE_MS, withinMs / 4, mostMs) : 0,
      visit: (tunnel) => {
        if (!this.tunnels.has(tunnel)) return
        tunnel.drain({
          hasOthers,
          isServedElsewhere: () => isServedElsewhere(tunnel.routeKey),
          lastCallMs: lastCallAtMs - performance.now(),
          endMs: endAtMs - performance.now(),
        })
      },
    })
    this.stopDrainNotices.push(stop)
  }
}

/**
 * Draws listeners that open their next tunnel first. Those of the endpoints `there` come last: they
 * may have a tunnel to that node already.
 */
function drawAbsentFirst(tunnels: Tunnel[], count: number, there: ReadonlySet<RouteKey>): Tunnel[] {
  const movable = tunnels.filter(({ movesFirst }) => movesFirst)
  const absent = movable.filter(({ routeKey }) => !there.has(routeKey))
  const present = movable.filter(({ routeKey }) => there.has(routeKey))
  const first = draw(absent, count)
  return [...first, ...draw(present, count - first.length)]
}

/** Removes so many of `tunnels` at random, or all, and returns them. */
function draw(tunnels: Tunnel[], count: number): Tunnel[] {
  const drawOne = (): Tunnel[] => tunnels.splice(Math.floor(Math.random() * tunnels.length), 1)
  return Array.from({ length: Math.min(count, tunnels.length) }, drawOne).flat()
}

function nameOf({ routeKey, agent }: Tunnel): ListenerName {
  return { routeKey, listenerId: agent.listenerId }
}

interface StaggerOptions<Item> {
  /** The last item has been visited by then. */
  readonly withinMs: number
  readonly visit: (item: Item) => void
}

/**
 * Visits each of `items` once, evenly spread over a time, each at a random moment of its share, so
 * that the listeners do not all dial at once. Within 0 ms all are visited now. The returned call
 * stops it.
 */
function stagger<Item>(
  items: readonly Item[],
  { withinMs, visit }: StaggerOptions<Item>,
): () => void {
  if (withinMs === 0) {
    for (const item of items) visit(item)
    return () => {}
  }
  const shareMs = withinMs / items.length
  const timers = items.map((item, index) =>
    setTimeout(() => visit(item), (index + Math.random()) * shareMs),
  )
  return () => {
    for (const timer of timers) clearTimeout(timer)
  }
}
