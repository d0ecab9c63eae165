import type { IncomingHttpHeaders } from 'node:http'
import {
  AVOID_HEADER,
  CLUSTER_HEADER,
  HOLDS_HEADER,
  MOVES_HEADER,
  NODE_HEADER,
  OTHER_NODES_HEADER,
  WANTS_NODES_HEADER,
} from '../../protocol/piko-headers.ts'
import type { ListenerRef } from './expected-listeners.ts'
import type { TunnelSet } from './tunnel-set.ts'
import type { DialledListeners } from './upstream-demand.ts'

/** The number of nodes that a listener wants tunnels to, unless it sends `x-piko-wants-nodes`. */
const DEFAULT_WANTED_NODES = 2

/**
 * A listener with this many extra tunnels to this node (`x-piko-holds`) counts as stuck: the load
 * balancer keeps sending it here.
 */
const STUCK_HOLDS = 3
/**
 * How long a listener counts as stuck after its last handshake. It must exceed the listener's retry
 * interval.
 */
const STUCK_MS = 4_000
/**
 * How long to cache the result of `hasMostTunnels`. Counting all nodes' tunnels for every handshake
 * would be too expensive during a reconnect storm.
 */
const COUNT_CACHE_MS = 250

/**
 * Handles the handshake headers that spread a listener's tunnels across nodes. A listener behind a
 * load balancer cannot choose its node, so an unwanted node refuses the handshake and the listener
 * retries.
 */
export class Placement implements DialledListeners {
  private readonly node: string
  private readonly liveNodes: () => number
  private readonly hasMostTunnels: () => boolean
  private hasMostCache = { isTrue: false, untilMs: 0 }
  private stuckAtMs = Number.NEGATIVE_INFINITY
  movedHereMs = Number.NEGATIVE_INFINITY

  /** `hasMostTunnels` reports whether this node has more tunnels than every other node. */
  constructor(nodeId: string, liveNodes: () => number, hasMostTunnels: () => boolean) {
    this.hasMostTunnels = hasMostTunnels
    this.node = encodeURIComponent(nodeId)
    this.liveNodes = liveNodes
  }

  /** Whether this is the only live node. */
  private get isAlone(): boolean {
    return this.liveNodes() < 2
  }

  /** Records a handshake from a listener with a valid token. */
  recordDial(headers: IncomingHttpHeaders): void {
    if (Number(headers[HOLDS_HEADER]) >= STUCK_HOLDS) this.stuckAtMs = performance.now()
    if (this.isMove(headers)) this.movedHereMs = performance.now()
  }

  get hasStuckListener(): boolean {
    return performance.now() - this.stuckAtMs < STUCK_MS
  }

  /** The headers for every handshake response. */
  headers(): Readonly<Record<string, string>> {
    return { [NODE_HEADER]: this.node, [CLUSTER_HEADER]: String(this.liveNodes()) }
  }

  /**
   * Whether the listener wants more nodes than are live, and so should be asked to reconnect when
   * one joins.
   */
  isShortOfNodes(headers: IncomingHttpHeaders): boolean {
    return this.liveNodes() < Number(headers[WANTS_NODES_HEADER] ?? DEFAULT_WANTED_NODES)
  }

  /**
   * Whether the listener deliberately keeps extra tunnels to this node open. It does so to raise
   * this node's connection count, so that a least-connections load balancer picks another node.
   */
  private isHolding(headers: IncomingHttpHeaders): boolean {
    return headers[HOLDS_HEADER] !== undefined
  }

  /** Whether the new tunnel replaces one that is being drained. */
  isMove(headers: IncomingHttpHeaders): boolean {
    return headers[MOVES_HEADER] !== undefined
  }

  /** Whether the listener already has a tunnel and is opening an additional one for redundancy. */
  isAdditionalTunnel(headers: IncomingHttpHeaders): boolean {
    return !this.isMove(headers) && (headers[AVOID_HEADER] !== undefined || this.isHolding(headers))
  }

  /** Returns why the listener should connect to another node instead, or undefined to accept it. */
  findRedirectReason(
    headers: IncomingHttpHeaders,
    listener: ListenerRef,
    tunnels: TunnelSet,
  ): string | undefined {
    if (this.isAvoided(headers)) {
      return tunnels.isRenewing(listener) ? undefined : 'the listener avoids this node'
    }
    if (this.isAlone) return undefined
    const isRedundant = this.isHolding(headers)
      ? tunnels.hasStaying(listener) && this.isHoldingFutile
      : tunnels.hasJustOpened(listener)
    return isRedundant ? 'the listener has a tunnel to this node' : undefined
  }

  /**
   * Whether extra tunnels cannot help the listener reach another node. A least-connections load
   * balancer never picks the node with the most tunnels. If this is that node, the listener came
   * for another reason, such as a URL that points only here.
   */
  private get isHoldingFutile(): boolean {
    const nowMs = performance.now()
    if (nowMs >= this.hasMostCache.untilMs)
      this.hasMostCache = { isTrue: this.hasMostTunnels(), untilMs: nowMs + COUNT_CACHE_MS }
    return this.hasMostCache.isTrue
  }

  /**
   * Returns the response header that tells a refused listener how many other nodes are live. A
   * draining node is already excluded from the live count.
   */
  redirectHeaders(isLeaving: boolean): Readonly<Record<string, string>> {
    return { [OTHER_NODES_HEADER]: String(this.liveNodes() - (isLeaving ? 0 : 1)) }
  }

  /** Whether the listener asks to avoid this node. */
  private isAvoided(headers: IncomingHttpHeaders): boolean {
    const nodes = headers[AVOID_HEADER]
    return typeof nodes === 'string' && nodes.split(',').some((node) => node.trim() === this.node)
  }
}
