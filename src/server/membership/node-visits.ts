import type { ClusterTable } from '../../cluster/cluster-table.ts'
import type { ClusterState } from '../../gossip/cluster-state.ts'
import type { Survey } from '../../gossip/survey.ts'
import { SerialQueue } from '../../std/serial-queue.ts'
import type { Finding } from './readiness.ts'

/** How often, and how many times, a visit checks whether gossip has delivered a node's state. */
const CHECK_MS = 10
const CHECKS_MAX = 200

interface NodeVisitsOptions {
  readonly cluster: ClusterState
  readonly table: Pick<ClusterTable, 'node' | 'localNode'>
  /** Asks the node at an address who it is and which nodes it knows. Never rejects. */
  readonly survey: (address: string) => Promise<Survey | 'refused' | 'silent'>
  /** Merges the records of a node; undefined where the nodes share none. */
  readonly catchUp: ((nodeId: string) => Promise<void>) | undefined
  readonly sleep: (delayMs: number) => Promise<void>
}

/**
 * Copies the cluster's state from other nodes to a starting node. One such attempt is a *visit*,
 * and its result is a Finding, from which Readiness decides whether the node may serve.
 *
 *     1. Survey the address: which process is there, and which versions of which nodes has it?
 *     2. Wait until gossip has delivered all those versions, and with them the endpoints.
 *     3. Note whether the process is serving, which it is once it has published a proxy address.
 *     4. Pull its records.
 *     5. Repeat 1 and 2, and check that the same process answers.
 *
 * Step 3 comes before step 4, because records that a node sent while it was still starting may be
 * incomplete. Step 5 guards against a restart: gossip shows a crashed node as serving for some
 * seconds, while a new process with the same id already answers the pull, perhaps with no records.
 */
export class NodeVisits {
  private readonly options: NodeVisitsOptions
  /** Records are pulled from one node at a time, so that the next sends only what is missing. */
  private readonly pulls = new SerialQueue()

  constructor(options: NodeVisitsOptions) {
    this.options = options
  }

  /** Visits one address. Never rejects: a failure is a finding too. */
  async visit(address: string): Promise<Finding> {
    const { cluster, table, survey, catchUp } = this.options
    const first = await survey(address)
    if (typeof first === 'string') return first
    const { id, generation } = first.sender
    if (id === cluster.self.id) {
      return generation === cluster.self.digestEntry().generation ? 'own' : 'pending'
    }
    // The node has not claimed its id yet. So it has no endpoints, and it cannot be called yet for
    // the records that it may have on its disk.
    if (generation === 0) return catchUp === undefined ? 'merged' : 'pending'
    const node = (await this.awaitGossip(first)) ? table.node(id) : undefined
    if (node === undefined) return 'pending'
    const finding =
      node.proxyAddress === '' || this.mayHaveCopiedThisNode(generation) ? 'merged' : 'serving'
    if (catchUp === undefined) return finding
    // A node of 0.1.0 holds no records, so it cannot vouch for those of the cluster.
    if (node.records === '') return 'merged'
    try {
      await this.pulls.run(async () => catchUp(id))
    } catch {
      return 'pending'
    }
    const second = await survey(node.gossipAddress)
    if (typeof second === 'string') return 'pending'
    const isSame = second.sender.id === id && second.sender.generation === generation
    return isSame && (await this.awaitGossip(second)) ? finding : 'pending'
  }

  /**
   * Whether this node already serves, unsynced, and the other process started later. That process
   * may have copied its state from this node, so it proves nothing about the cluster's state.
   */
  private mayHaveCopiedThisNode(generation: number): boolean {
    const { cluster, table } = this.options
    return table.localNode.proxyAddress !== '' && generation > cluster.self.generation
  }

  /** Resolves with whether gossip delivers the sender and all surveyed versions in time. */
  private async awaitGossip({ sender, nodes }: Survey): Promise<boolean> {
    const { cluster, sleep } = this.options
    for (let i = 0; i < CHECKS_MAX; i++) {
      const isKnown = cluster.peer(sender.id)?.generation === sender.generation
      if (isKnown && nodes.every((node) => cluster.holds(node))) return true
      await sleep(CHECK_MS)
    }
    return false
  }
}
