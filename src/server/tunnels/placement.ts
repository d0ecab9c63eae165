import type { IncomingHttpHeaders } from 'node:http'
import {
  AVOID_FIELD,
  CLUSTER_FIELD,
  HOLDS_FIELD,
  MOVES_FIELD,
  NODE_FIELD,
  OTHER_NODES_FIELD,
  WANTS_NODES_FIELD,
} from '../../protocol/header-fields.ts'
import type { ListenerName } from './expected-listeners.ts'
import type { TunnelSet } from './tunnel-set.ts'
import type { DialledListeners } from './upstream-demand.ts'

/** For listeners without the field. */
const WANTED_NODES = 2

/** From so many held tunnels on, a listener will hardly reach another node by itself. */
const STUCK_HOLDS = 3
/** Longer than a listener waits between two dials. */
const STUCK_MS = 4_000
/** Counting the tunnels of all nodes is too costly for each dial of a crowd. */
const COUNTED_MS = 250

/**
 * The fields by which the tunnels of one listener come to lead to different nodes: behind a load
 * balancer a listener cannot choose a node, it can only dial again.
 */
export class Placement implements DialledListeners {
  private readonly node: string
  private readonly liveNodes: () => number
  private readonly hasMost: () => boolean
  private most = { isTrue: false, untilMs: 0 }
  private stuckAtMs = Number.NEGATIVE_INFINITY
  movedHereMs = Number.NEGATIVE_INFINITY

  /** `hasMost` tells whether this node has more tunnels than each of the others. */
  constructor(nodeId: string, liveNodes: () => number, hasMost: () => boolean) {
    this.hasMost = hasMost
    this.node = encodeURIComponent(nodeId)
    this.liveNodes = liveNodes
  }

  /** Whether there is no other node. */
  private get isAlone(): boolean {
    return this.liveNodes() < 2
  }

  /** A listener with a valid token dialled this node. */
  dialled(headers: IncomingHttpHeaders): void {
    if (Number(headers[HOLDS_FIELD]) >= STUCK_HOLDS) this.stuckAtMs = performance.now()
    if (this.isMove(headers)) this.movedHereMs = performance.now()
  }

  get hasStuckListener(): boolean {
    return performance.now() - this.stuckAtMs < STUCK_MS
  }

  /** Fields of every response to a handshake. */
  fields(): Readonly<Record<string, string>> {
    return { [NODE_FIELD]: this.node, [CLUSTER_FIELD]: String(this.liveNodes()) }
  }

  /** Whether the listener wants to be asked to dial again when there are more nodes. */
  isShortOfNodes(headers: IncomingHttpHeaders): boolean {
    return this.liveNodes() < Number(headers[WANTS_NODES_FIELD] ?? WANTED_NODES)
  }

  /**
   * Whether the listener takes a second tunnel to this node on purpose: a load balancer that picks
   * the node with the fewest connections leads nowhere else until there are more here.
   */
  private isHolding(headers: IncomingHttpHeaders): boolean {
    return headers[HOLDS_FIELD] !== undefined
  }

  /** Whether the tunnel replaces one that its node asked the listener to leave. */
  isMove(headers: IncomingHttpHeaders): boolean {
    return headers[MOVES_FIELD] !== undefined
  }

  /** Whether the listener has a tunnel to another node, which it keeps. */
  isFurther(headers: IncomingHttpHeaders): boolean {
    return !this.isMove(headers) && (headers[AVOID_FIELD] !== undefined || this.isHolding(headers))
  }

  /** The reason why a tunnel of the listener belongs to another node, if it does. */
  whyElsewhere(
    headers: IncomingHttpHeaders,
    listener: ListenerName,
    sessions: TunnelSet,
  ): string | undefined {
    if (this.isAvoided(headers)) {
      return sessions.isRenewing(listener) ? undefined : 'the listener avoids this node'
    }
    if (this.isAlone) return undefined
    const isSpare = this.isHolding(headers)
      ? sessions.hasStaying(listener) && this.isHoldingInVain
      : sessions.hasJustOpened(listener)
    return isSpare ? 'the listener has a tunnel to this node' : undefined
  }

  /**
   * A load balancer by least connections does not choose the node with the most. So the listener
   * comes here for another reason, such as a URL of this node alone, and more tunnels do not help.
   */
  private get isHoldingInVain(): boolean {
    const nowMs = performance.now()
    if (nowMs >= this.most.untilMs)
      this.most = { isTrue: this.hasMost(), untilMs: nowMs + COUNTED_MS }
    return this.most.isTrue
  }

  /** Fields of a refusal that sends the listener elsewhere. A leaving node is not counted. */
  elsewhereFields(isLeaving: boolean): Readonly<Record<string, string>> {
    return { [OTHER_NODES_FIELD]: String(this.liveNodes() - (isLeaving ? 0 : 1)) }
  }

  /** Whether the listener wants another node than this one. */
  private isAvoided(headers: IncomingHttpHeaders): boolean {
    const nodes = headers[AVOID_FIELD]
    return typeof nodes === 'string' && nodes.split(',').some((node) => node.trim() === this.node)
  }
}
