import type { NodeFeature } from '../../protocol/features.ts'
import type { ClusterNode } from '../../cluster/node.ts'

export interface NodeOrderSources {
  readonly nodeId: string
  readonly nodes: () => Iterable<ClusterNode>
  /** When the process of a node started, as all nodes know it; undefined while unknown. */
  readonly startOf: (nodeId: string) => number | undefined
}

/**
 * The live nodes by age. The oldest one reports the changes of the cluster and sends the webhooks:
 * it has heard of everything that a younger one has. When it dies, the next one has heard the same.
 * A node that was told to stop comes last.
 */
export class NodeOrder {
  private readonly sources: NodeOrderSources

  constructor(sources: NodeOrderSources) {
    this.sources = sources
  }

  /** How many nodes come before this one. */
  get rank(): number {
    const { nodeId, nodes } = this.sources
    const all = [...nodes()]
    const self = all.find(({ id }) => id === nodeId)
    if (self === undefined) return 0
    return this.others(all).filter((node) => this.isBefore(node, self)).length
  }

  /** The ids of the other nodes that share events with this one, the oldest first. */
  peers(): readonly string[] {
    const others = this.others([...this.sources.nodes()])
    return others.toSorted((a, b) => (this.isBefore(a, b) ? -1 : 1)).map(({ id }) => id)
  }

  /** The id of the first node, of this one and those with a feature. */
  firstWith(feature: NodeFeature): string {
    const { nodeId, nodes } = this.sources
    const all = [...nodes()]
    const others = this.others(all).filter(({ features }) => features.has(feature))
    const able = [...all.filter(({ id }) => id === nodeId), ...others]
    return able.toSorted((a, b) => (this.isBefore(a, b) ? -1 : 1))[0]?.id ?? nodeId
  }

  /** Tells the processes of one node id apart. */
  startedMs(nodeId: string): number | undefined {
    return this.sources.startOf(nodeId)
  }

  /** Whether a node that was not reached may come back. */
  mayReturn(nodeId: string): boolean {
    return [...this.sources.nodes()].some(({ id, status }) => id === nodeId && status !== 'left')
  }

  private others(nodes: readonly ClusterNode[]): readonly ClusterNode[] {
    return nodes.filter(
      ({ id, status, features }) =>
        id !== this.sources.nodeId && status === 'reachable' && features.has('node-calls'),
    )
  }

  private isBefore(left: ClusterNode, right: ClusterNode): boolean {
    if (left.isLeaving !== right.isLeaving) return right.isLeaving
    const [leftMs, rightMs] = [this.startOf(left), this.startOf(right)]
    return leftMs === rightMs ? left.id < right.id : leftMs < rightMs
  }

  private startOf({ id }: ClusterNode): number {
    return this.sources.startOf(id) ?? Number.POSITIVE_INFINITY
  }
}
