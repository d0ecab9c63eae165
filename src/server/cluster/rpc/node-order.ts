import type { NodeFeature } from '#core/protocol/features.ts'
import { BASELINE_FEATURE, type ClusterNode, hasAnnounced } from '#core/routing-table/node.ts'

export interface NodeOrderDependencies {
  readonly nodeId: string
  readonly nodes: () => Iterable<ClusterNode>
  /** Returns a node's gossiped process start time, or undefined if it is not known yet. */
  readonly getStartMs: (nodeId: string) => number | undefined
}

/**
 * Ranks the live nodes by age to elect a coordinator. The oldest node is the coordinator: it emits
 * cluster events and sends webhooks, because it has seen every event that younger nodes have. If it
 * fails, the next oldest takes over. Draining nodes are ranked last.
 */
export class NodeOrder {
  private readonly dependencies: NodeOrderDependencies

  constructor(dependencies: NodeOrderDependencies) {
    this.dependencies = dependencies
  }

  /** The local node's rank by age. The node with rank 0 is the coordinator. */
  get rank(): number {
    const { nodeId, nodes } = this.dependencies
    const allNodes = [...nodes()]
    const self = allNodes.find(({ id }) => id === nodeId)
    if (self === undefined) return 0
    return this.filterPeers(allNodes).filter((node) => this.isBefore(node, self)).length
  }

  /** Returns the IDs of the peers that exchange events with this node, oldest first. */
  peers(): readonly string[] {
    const peers = this.filterPeers([...this.dependencies.nodes()])
    return peers.toSorted((a, b) => (this.isBefore(a, b) ? -1 : 1)).map(({ id }) => id)
  }

  /** Returns the IDs of the peers that are unreachable, but have not been removed yet. */
  unreachablePeers(): readonly string[] {
    const nodes = [...this.dependencies.nodes()]
    return nodes.flatMap(({ id, status }) => (status === 'unreachable' ? id : []))
  }

  /** The ID of the node with rank 0. */
  get coordinatorId(): string {
    return this.findOldestWithFeature(BASELINE_FEATURE)
  }

  /**
   * Returns the ID of the highest-ranked (oldest) node among the local node and the peers that
   * support `feature`. Use it for a duty that the previous release does not have.
   */
  findOldestWithFeature(feature: NodeFeature): string {
    const { nodeId, nodes } = this.dependencies
    const allNodes = [...nodes()]
    const peers = this.filterPeers(allNodes).filter(({ features }) => features.has(feature))
    const candidates = [...allNodes.filter(({ id }) => id === nodeId), ...peers]
    return candidates.toSorted((a, b) => (this.isBefore(a, b) ? -1 : 1))[0]?.id ?? nodeId
  }

  /** Returns a node's start time, which distinguishes successive processes with the same ID. */
  getStartedMs(nodeId: string): number | undefined {
    return this.dependencies.getStartMs(nodeId)
  }

  /** Whether a node may still come back: it is known to the cluster and has not left. */
  mayRejoin(nodeId: string): boolean {
    return [...this.dependencies.nodes()].some(
      ({ id, status }) => id === nodeId && status !== 'left',
    )
  }

  private filterPeers(nodes: readonly ClusterNode[]): readonly ClusterNode[] {
    return nodes.filter(
      (node) =>
        node.id !== this.dependencies.nodeId && node.status === 'reachable' && hasAnnounced(node),
    )
  }

  private isBefore(left: ClusterNode, right: ClusterNode): boolean {
    if (left.isLeaving !== right.isLeaving) return right.isLeaving
    const [leftMs, rightMs] = [
      this.getStartTimeOrInfinity(left),
      this.getStartTimeOrInfinity(right),
    ]
    return leftMs === rightMs ? left.id < right.id : leftMs < rightMs
  }

  private getStartTimeOrInfinity({ id }: ClusterNode): number {
    return this.dependencies.getStartMs(id) ?? Number.POSITIVE_INFINITY
  }
}
