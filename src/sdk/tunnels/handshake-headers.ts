import {
  AVOID_HEADER,
  CLIENT_HEADER,
  HOLDS_HEADER,
  HOSTS_HEADER,
  MOVES_HEADER,
  WANTS_NODES_HEADER,
} from '../../protocol/piko-headers.ts'
import type { ListenerTunnelOptions } from './listener-tunnel-options.ts'

/**
 * How many dials avoid a node that is shutting down. Limited, as it may be the only reachable one.
 */
const AVOIDED_DIALS = 3

/** Builds the handshake headers for each of a tunnel's dials. */
export class HandshakeHeaders {
  private readonly options: ListenerTunnelOptions
  /** The node that is shutting down, and how many more dials should avoid it. */
  private stoppingNode = { node: '', dials: 0 }
  /** True if the next tunnel replaces one that a node asked the listener to leave. */
  isMoving = false

  constructor(options: ListenerTunnelOptions) {
    this.options = options
  }

  /** Records that a node has asked the listener to reconnect elsewhere. */
  moveFrom(node: string): void {
    this.stoppingNode = { node, dials: AVOIDED_DIALS }
    this.isMoving = true
  }

  /**
   * Returns the next dial's headers. Pass `heldCount`, the number of extra tunnels already held, to
   * deliberately accept another one to a sibling tunnel's node.
   */
  next(heldCount: number | undefined): Record<string, string> {
    const { announcement, hosts = [], wantsNodes, siblings } = this.options
    const avoidedNodes = this.avoided(heldCount === undefined ? (siblings?.() ?? []) : [])
    return {
      ...(wantsNodes !== undefined && { [WANTS_NODES_HEADER]: String(wantsNodes()) }),
      ...(heldCount !== undefined && { [HOLDS_HEADER]: String(heldCount) }),
      ...(avoidedNodes.length > 0 && { [AVOID_HEADER]: avoidedNodes.join(',') }),
      ...(this.isMoving && { [MOVES_HEADER]: '1' }),
      ...(hosts.length > 0 && { [HOSTS_HEADER]: hosts.join(', ') }),
      ...announcement,
      // Announces `moves-first` to nodes that do not read the announcement header.
      [CLIENT_HEADER]: 'js',
    }
  }

  /** Returns the nodes that this dial avoids. A listed node responds 503. */
  private avoided(siblings: readonly string[]): readonly string[] {
    const { node, dials } = this.stoppingNode
    this.stoppingNode.dials = Math.max(0, dials - 1)
    return dials > 0 ? [...siblings, node] : siblings
  }
}
