import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import type { ClusterState } from '#core/gossip/cluster-state.ts'
import type { ProbeResponse } from '#core/gossip/probe.ts'
import { SerialQueue } from '#std/serial-queue.ts'
import type { ProbeFailure, SyncResult } from './readiness.ts'

/** The polling interval while waiting for gossip to deliver a peer's state. */
const CHECK_INTERVAL_MS = 10
/** The maximum number of polls before the sync attempt times out. */
const SYNC_POLLS_MAX = 200

interface InitialSyncOptions {
  readonly cluster: ClusterState
  readonly table: Pick<ClusterTable, 'node' | 'localNode'>
  /** Whether a peer is refused, because its release is too old. */
  readonly isOutdated: (nodeId: string) => boolean
  /** Probes an address for the node's identity and the nodes that it knows. Never rejects. */
  readonly probe: (address: string) => Promise<ProbeResponse | ProbeFailure>
  /** Pulls and merges a node's records. Undefined if records are not replicated. */
  readonly catchUp: ((nodeId: string) => Promise<void>) | undefined
  readonly sleep: (delayMs: number) => Promise<void>
}

/**
 * Copies the cluster's state from peers to a starting node. Each attempt yields a SyncResult, which
 * Readiness uses to decide whether the node may serve.
 *
 *     1. Probe the address to learn the peer's identity and its version of each node's state.
 *     2. Wait until gossip has delivered all those versions, which include the endpoints.
 *     3. Check whether the peer is serving, meaning that it has published a proxy address.
 *     4. Pull the peer's records.
 *     5. Repeat steps 1 and 2, and check that the same process answers.
 *
 * Step 3 must precede step 4, because records sent by a node that is still starting may be
 * incomplete. Step 5 guards against a restart: gossip shows a crashed node as serving for a few
 * seconds, while a new process with the same ID may already answer the pull, possibly with no
 * records.
 */
export class InitialSync {
  private readonly options: InitialSyncOptions
  /**
   * Records are pulled from one node at a time, so that each later node sends only what is still
   * missing.
   */
  private readonly pullQueue = new SerialQueue()

  constructor(options: InitialSyncOptions) {
    this.options = options
  }

  /** Attempts to sync from one address. Never rejects: failures are returned as results. */
  async syncFrom(address: string): Promise<SyncResult> {
    const { cluster, table, isOutdated, probe, catchUp } = this.options
    const firstProbe = await probe(address)
    if (typeof firstProbe === 'string') return firstProbe
    const { id, generation } = firstProbe.sender
    if (id === cluster.self.id) {
      return generation === cluster.self.digestEntry().generation ? 'own' : 'pending'
    }
    // The peer has not claimed its ID yet. It therefore has no endpoints, and any records on its
    // disk cannot be fetched over RPC yet.
    if (generation === 0) return catchUp === undefined ? 'merged' : 'pending'
    const node = (await this.awaitGossip(firstProbe)) ? table.node(id) : undefined
    if (isOutdated(id)) return 'outdated'
    if (node === undefined) return 'pending'
    const result =
      node.proxyAddress === '' || this.mayHaveSyncedFromThisNode(generation) ? 'merged' : 'serving'
    if (catchUp === undefined) return result
    // A peer that has published no digest has no records to offer, so the sync is not complete.
    if (node.records === '') return 'merged'
    try {
      await this.pullQueue.run(async () => catchUp(id))
    } catch {
      return 'pending'
    }
    const secondProbe = await probe(node.gossipAddress)
    if (typeof secondProbe === 'string') return 'pending'
    const isSameProcess =
      secondProbe.sender.id === id && secondProbe.sender.generation === generation
    return isSameProcess && (await this.awaitGossip(secondProbe)) ? result : 'pending'
  }

  /**
   * Whether the peer may have copied its state from this node, in which case the peer may lack the
   * same records. True if this node is already serving without a complete sync and the peer started
   * after this node.
   */
  private mayHaveSyncedFromThisNode(generation: number): boolean {
    const { cluster, table } = this.options
    return table.localNode.proxyAddress !== '' && generation > cluster.self.generation
  }

  /**
   * Waits until the local gossip state includes the peer and has caught up with the peer's probe
   * response. Resolves with false on timeout.
   */
  private async awaitGossip({ sender, nodes }: ProbeResponse): Promise<boolean> {
    const { cluster, sleep } = this.options
    for (let i = 0; i < SYNC_POLLS_MAX; i++) {
      const isPeerKnown = cluster.peer(sender.id)?.generation === sender.generation
      if (isPeerKnown && nodes.every((node) => cluster.isCaughtUpWith(node))) return true
      await sleep(CHECK_INTERVAL_MS)
    }
    return false
  }
}
