import type { IncomingHttpHeaders } from 'node:http'
import {
  AVOID_HEADER,
  CLUSTER_HEADER,
  TUNNEL_COUNT_HEADER,
  REPLACES_TUNNEL_HEADER,
  NODE_HEADER,
  OTHER_NODES_HEADER,
  WANTS_NODES_HEADER,
} from '#core/protocol/piko-headers.ts'
import type { ListenerRef } from './expected-listeners.ts'
import type { TunnelSet } from '../tunnel-set.ts'
import type { HandshakeObservations } from './upstream-demand.ts'

/** The number of nodes that a listener wants tunnels to, unless it sends `x-piko-wants-nodes`. */
const DEFAULT_WANTED_NODES = 2

/**
 * A listener with this many extra tunnels to this node (`x-piko-holds`) counts as stuck: the load
 * balancer keeps sending it here.
 */
const STUCK_TUNNELS_MIN = 3
/**
 * How long a listener counts as stuck after its last handshake. It must exceed the listener's retry
 * interval.
 */
const STUCK_TTL_MS = 4_000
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
export class Placement implements HandshakeObservations {
  private readonly encodedNodeId: string
  private readonly getLiveNodeCount: () => number
  private readonly hasMostTunnels: () => boolean
  private mostTunnelsCache = { isTrue: false, untilMs: 0 }
  private lastStuckAtMs = Number.NEGATIVE_INFINITY
  lastReplacementAtMs = Number.NEGATIVE_INFINITY

  /** `hasMostTunnels` reports whether this node has more tunnels than every other node. */
  constructor(nodeId: string, getLiveNodeCount: () => number, hasMostTunnels: () => boolean) {
    this.hasMostTunnels = hasMostTunnels
    this.encodedNodeId = encodeURIComponent(nodeId)
    this.getLiveNodeCount = getLiveNodeCount
  }

  /** Whether this is the only live node. */
  private get isOnlyNode(): boolean {
    return this.getLiveNodeCount() < 2
  }

  /** Records a handshake from a listener with a valid token. */
  recordDial(headers: IncomingHttpHeaders): void {
    if (Number(headers[TUNNEL_COUNT_HEADER]) >= STUCK_TUNNELS_MIN)
      this.lastStuckAtMs = performance.now()
    if (this.isReplacement(headers)) this.lastReplacementAtMs = performance.now()
  }

  get hasStuckListener(): boolean {
    return performance.now() - this.lastStuckAtMs < STUCK_TTL_MS
  }

  /** The headers for every handshake response. */
  headers(): Readonly<Record<string, string>> {
    // The count excludes stopping nodes, which still accept tunnels if no other node can.
    const nodeCount = Math.max(1, this.getLiveNodeCount())
    return { [NODE_HEADER]: this.encodedNodeId, [CLUSTER_HEADER]: String(nodeCount) }
  }

  /**
   * Whether the listener wants tunnels to more nodes than are live. If so, it should be asked to
   * reconnect when a node joins.
   */
  wantsMoreNodes(headers: IncomingHttpHeaders): boolean {
    return this.getLiveNodeCount() < Number(headers[WANTS_NODES_HEADER] ?? DEFAULT_WANTED_NODES)
  }

  /**
   * Whether the listener deliberately keeps extra tunnels to this node open. It does so to raise
   * this node's connection count, so that a least-connections load balancer picks another node.
   */
  private hasExtraTunnels(headers: IncomingHttpHeaders): boolean {
    return headers[TUNNEL_COUNT_HEADER] !== undefined
  }

  /** Whether the new tunnel replaces one that is being drained. */
  isReplacement(headers: IncomingHttpHeaders): boolean {
    return headers[REPLACES_TUNNEL_HEADER] !== undefined
  }

  /** Whether the listener already has a tunnel and is opening an additional one for redundancy. */
  isAdditionalTunnel(headers: IncomingHttpHeaders): boolean {
    return (
      !this.isReplacement(headers) &&
      (headers[AVOID_HEADER] !== undefined || this.hasExtraTunnels(headers))
    )
  }

  /** Returns why the listener should connect to another node instead, or undefined to accept it. */
  findRedirectReason(
    headers: IncomingHttpHeaders,
    listener: ListenerRef,
    tunnels: TunnelSet,
  ): string | undefined {
    if (this.isNodeAvoided(headers)) {
      return tunnels.isReconnectExpected(listener) ? undefined : 'the listener avoids this node'
    }
    if (this.isOnlyNode) return undefined
    const isRedundant = this.hasExtraTunnels(headers)
      ? tunnels.hasActiveTunnel(listener) && this.areExtraTunnelsUseless
      : tunnels.hasJustOpened(listener)
    return isRedundant ? 'the listener has a tunnel to this node' : undefined
  }

  /**
   * Whether extra tunnels cannot help the listener reach another node. A least-connections load
   * balancer never picks the node with the most tunnels. So if this node has the most tunnels and
   * still gets the handshake, routing does not depend on connection counts. For example, the
   * listener's URL may point only to this node.
   */
  private get areExtraTunnelsUseless(): boolean {
    const nowMs = performance.now()
    if (nowMs >= this.mostTunnelsCache.untilMs)
      this.mostTunnelsCache = { isTrue: this.hasMostTunnels(), untilMs: nowMs + COUNT_CACHE_MS }
    return this.mostTunnelsCache.isTrue
  }

  /**
   * Returns the response header that tells a refused listener how many other nodes are live. A
   * draining node is already excluded from the live count.
   */
  redirectHeaders(isDraining: boolean): Readonly<Record<string, string>> {
    const otherCount = Math.max(0, this.getLiveNodeCount() - (isDraining ? 0 : 1))
    return { [OTHER_NODES_HEADER]: String(otherCount) }
  }

  /** Whether the listener asks to avoid this node. */
  private isNodeAvoided(headers: IncomingHttpHeaders): boolean {
    const nodes = headers[AVOID_HEADER]
    return (
      typeof nodes === 'string' &&
      nodes.split(',').some((encodedNodeId) => encodedNodeId.trim() === this.encodedNodeId)
    )
  }
}
