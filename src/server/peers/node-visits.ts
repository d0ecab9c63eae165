import type { ClusterTable } from '../../cluster/cluster-table.ts'
import type { ClusterState } from '../../gossip/cluster-state.ts'
import type { Survey } from '../../gossip/survey.ts'
import type { Finding } from './readiness.ts'

/** How often, and how many times, a visit checks whether gossip has brought a node's state. */
const CHECK_MS = 10
const CHECKS_MAX = 200

export interface NodeVisitsOptions {
  readonly cluster: ClusterState
  readonly table: Pick<ClusterTable, 'node' | 'localNode'>
  /** Never rejects. */
  readonly survey: (address: string) => Promise<Survey | 'refused' | 'silent'>
  /** Merges the records of a node; undefined where the nodes share none. */
  readonly catchUp: ((nodeId: string) => Promise<void>) | undefined
  readonly sleep: (delayMs: number) => Promise<void>
}

/**
 * Fetches the state of the node at an address for a starting node, and tells what it is worth.
 *
 *     survey ─▶ gossip brings all that it names ─▶ serving? ─▶ its records ─▶ the same again
 *
 * The second survey shows that the records came from the process that was serving: gossip still
 * shows a crashed node for seconds, while its successor already answers calls with no records.
 */
export class NodeVisits {
  private readonly options: NodeVisitsOptions
  /** Records are fetched from one node at a time: the next one then sends only the difference. */
  private fetching: Promise<unknown> = Promise.resolve()

  constructor(options: NodeVisitsOptions) {
    this.options = options
  }

  /** Never rejects. */
  async visit(address: string): Promise<Finding> {
    const { cluster, table, survey, catchUp } = this.options
    const first = await survey(address)
    if (typeof first === 'string') return first
    const { id, generation } = first.sender
    if (id === cluster.self.id) {
      return generation === cluster.self.digestEntry().generation ? 'own' : 'pending'
    }
    // Without its id it has no endpoints, and cannot be called for the records of its disk yet.
    if (generation === 0) return catchUp === undefined ? 'merged' : 'pending'
    const node = (await this.arrives(first)) ? table.node(id) : undefined
    if (node === undefined) return 'pending'
    const finding = node.proxyAddress === '' || this.mayEcho(generation) ? 'merged' : 'serving'
    if (catchUp === undefined) return finding
    // A node of 0.1.0 holds no records, whatever the other nodes hold.
    if (node.records === '') return 'merged'
    if (!(await this.fetch(async () => catchUp(id)))) return 'pending'
    const second = await survey(node.gossipAddress)
    if (typeof second === 'string') return 'pending'
    const isSame = second.sender.id === id && second.sender.generation === generation
    return isSame && (await this.arrives(second)) ? finding : 'pending'
  }

  /** Whether a process may have all its state from this node, which began without any. */
  private mayEcho(generation: number): boolean {
    const { cluster, table } = this.options
    return table.localNode.proxyAddress !== '' && generation > cluster.self.generation
  }

  /** Whether this node soon holds all that the survey names, and knows its sender. */
  private async arrives({ sender, nodes }: Survey): Promise<boolean> {
    const { cluster, sleep } = this.options
    for (let i = 0; i < CHECKS_MAX; i++) {
      const isKnown = cluster.peer(sender.id)?.generation === sender.generation
      if (isKnown && nodes.every((node) => cluster.holds(node))) return true
      await sleep(CHECK_MS)
    }
    return false
  }

  private async fetch(catchUp: () => Promise<void>): Promise<boolean> {
    const fetched = this.fetching.then(catchUp).then(
      () => true,
      () => false,
    )
    this.fetching = fetched
    return fetched
  }
}
