import {
  AVOID_HEADER,
  CLIENT_HEADER,
  TUNNEL_COUNT_HEADER,
  HOSTS_HEADER,
  KEEP_ALIVE_HEADER,
  REPLACES_TUNNEL_HEADER,
  UPDATE_STATUS_HEADER,
  WANTS_NODES_HEADER,
} from '#core/protocol/piko-headers.ts'
import type { ListenerTunnelOptions } from './listener-tunnel-options.ts'
import { isSlowKeepAlive } from '#core/protocol/idle-keep-alive.ts'

/**
 * After a node starts shutting down, the tunnel avoids that node for this many dials. The number is
 * limited because that node may be the only reachable one.
 */
const AVOID_DIAL_COUNT = 3

/** Builds the handshake headers for each of a tunnel's dials. */
export class HandshakeHeaders {
  private readonly options: ListenerTunnelOptions
  /** The node that is shutting down, and how many more dials should avoid it. */
  private drainingNode = { node: '', dials: 0 }
  /** True if the next tunnel replaces one whose node asked the listener to reconnect elsewhere. */
  isReplacement = false

  constructor(options: ListenerTunnelOptions) {
    this.options = options
  }

  /** Records that a node has asked the listener to reconnect elsewhere. */
  avoidDrainingNode(node: string): void {
    this.drainingNode = { node, dials: AVOID_DIAL_COUNT }
    this.isReplacement = true
  }

  /** Records that the tunnel is connected, so later dials start afresh. */
  reset(): void {
    this.drainingNode.dials = 0
    this.isReplacement = false
  }

  /**
   * Returns the headers for the next dial. By default they ask to avoid nodes that the listener is
   * already connected to. To allow a duplicate tunnel instead, pass `extraTunnelCount`, the number
   * of duplicates that are already open.
   */
  buildNext(
    extraTunnelCount: number | undefined,
    isReplacement = this.isReplacement,
  ): Record<string, string> {
    const {
      announcement,
      hosts = [],
      wantsNodes,
      siblings,
      keepAliveMs,
      updateStatus,
    } = this.options
    const avoidedNodes = this.nextAvoidedNodes(
      extraTunnelCount === undefined ? (siblings?.() ?? []) : [],
    )
    return {
      // Keeps make-before-break working even if the node rejects the announcement.
      [CLIENT_HEADER]: 'js',
      ...(wantsNodes !== undefined && { [WANTS_NODES_HEADER]: String(wantsNodes()) }),
      ...(extraTunnelCount !== undefined && { [TUNNEL_COUNT_HEADER]: String(extraTunnelCount) }),
      ...(avoidedNodes.length > 0 && { [AVOID_HEADER]: avoidedNodes.join(',') }),
      ...(isReplacement && { [REPLACES_TUNNEL_HEADER]: '1' }),
      ...(hosts.length > 0 && { [HOSTS_HEADER]: hosts.join(', ') }),
      ...(isSlowKeepAlive(keepAliveMs) && { [KEEP_ALIVE_HEADER]: keepAliveMs.toFixed(0) }),
      ...(updateStatus && { [UPDATE_STATUS_HEADER]: updateStatus.report }),
      ...announcement,
    }
  }

  /**
   * Returns the IDs of the nodes that this dial should avoid. Those nodes reject the dial with a
   * 503.
   */
  private nextAvoidedNodes(siblingNodes: readonly string[]): readonly string[] {
    const { node, dials: remainingDials } = this.drainingNode
    this.drainingNode.dials = Math.max(0, remainingDials - 1)
    return remainingDials > 0 ? [...siblingNodes, node] : siblingNodes
  }
}
