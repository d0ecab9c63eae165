import {
  AVOID_FIELD,
  CLIENT_FIELD,
  HOLDS_FIELD,
  HOSTS_FIELD,
  MOVES_FIELD,
  WANTS_NODES_FIELD,
} from '../../protocol/header-fields.ts'
import type { ListenerTunnelOptions } from './listener-tunnel-options.ts'

/** How many dials avoid a node that is stopping; it may be the only reachable one. */
const AVOIDED_DIALS = 3

/** The header fields that the dials of one tunnel send to the node. */
export class DialFields {
  private readonly options: ListenerTunnelOptions
  /** The node that is stopping, and how many dials still avoid it. */
  private stoppingNode = { node: '', dials: 0 }
  /** The next tunnel replaces one that its node asked the listener to leave. */
  isMoving = false

  constructor(options: ListenerTunnelOptions) {
    this.options = options
  }

  /** The node has asked the listener to leave. */
  moveFrom(node: string): void {
    this.stoppingNode = { node, dials: AVOIDED_DIALS }
    this.isMoving = true
  }

  /** `heldCount`: the tunnels that it holds, if it takes one more to the node of a sibling. */
  next(heldCount: number | undefined): Record<string, string> {
    const { announcement, hosts = [], wantsNodes, siblings } = this.options
    const avoided = this.avoided(heldCount === undefined ? (siblings?.() ?? []) : [])
    return {
      ...(wantsNodes !== undefined && { [WANTS_NODES_FIELD]: String(wantsNodes()) }),
      ...(heldCount !== undefined && { [HOLDS_FIELD]: String(heldCount) }),
      ...(avoided.length > 0 && { [AVOID_FIELD]: avoided.join(',') }),
      ...(this.isMoving && { [MOVES_FIELD]: '1' }),
      ...(hosts.length > 0 && { [HOSTS_FIELD]: hosts.join(', ') }),
      ...announcement,
      // Tells nodes that do not read the announcement that this listener moves first.
      [CLIENT_FIELD]: 'js',
    }
  }

  /** Nodes that this dial avoids: a node that finds its name responds 503. */
  private avoided(siblings: readonly string[]): readonly string[] {
    const { node, dials } = this.stoppingNode
    this.stoppingNode.dials = Math.max(0, dials - 1)
    return dials > 0 ? [...siblings, node] : siblings
  }
}
