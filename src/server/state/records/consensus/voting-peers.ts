import { type ClusterNode, getReportedStatus, hasAnnounced } from '#core/routing-table/node.ts'
import { toNodeId } from '#core/consensus/messages.ts'
import type { PollResult } from '#core/consensus/poll.ts'
import { findAbsentMembers } from '#core/consensus/quorum.ts'
import { listVoters } from './quorum-health.ts'

export interface VotingPeersOptions {
  readonly nodeId: string
  readonly nodes: () => Iterable<ClusterNode>
  /** Whether this node has a `cluster.secret`. Without one, it has no voting peers. */
  readonly isShared: boolean
  /** Returns the ID of the node that coordinates conditional writes, possibly the local node. */
  readonly coordinator: () => string
}

/** What consensus takes from gossip: which nodes to ask. */
export class VotingPeers {
  /** Whether the cluster may contain nodes that this node has not discovered. */
  mayHaveUnknownNodes = (): boolean => false
  private readonly options: VotingPeersOptions
  private readonly startupPeerIds = new Set<string>()
  private isJoining = true

  constructor(options: VotingPeersOptions) {
    this.options = options
  }

  /** The IDs of the reachable nodes, starting with the local node. */
  get reachableIds(): string[] {
    const peers = this.peers.filter((node) => node.status === 'reachable')
    return [this.options.nodeId, ...peers.map(({ id }) => id)]
  }

  /**
   * The local node, and the peers that it found while joining. A peer that has left since still
   * counts, because it may have committed writes as a standalone node.
   */
  get bootstrapIds(): string[] {
    return [this.options.nodeId, ...this.startupPeerIds]
  }

  /**
   * The ID of the node that proposes this node's writes. Undefined if they bypass consensus,
   * because there is no cluster secret.
   */
  get proposerId(): string | undefined {
    return this.options.isShared ? this.options.coordinator() : undefined
  }

  /** Updates `bootstrapIds`. Call this only after startup. */
  refresh(): void {
    if (!this.isJoining) return
    for (const { id } of this.peers) this.startupPeerIds.add(id)
    this.isJoining = this.mayHaveUnknownNodes()
  }

  /**
   * Whether a voter set without a quorum may be replaced automatically: no node has a disk, so
   * nothing is promised to be durable, and each absent voter has restarted under its node ID.
   */
  isVoterSetObsolete(poll: PollResult): boolean {
    const { votes, latest, hasQuorum } = poll
    if (hasQuorum || latest === undefined) return false
    const absentIds = findAbsentMembers(listVoters(poll), votes).map(toNodeId)
    return (
      votes.every(({ hasDisk }) => !hasDisk) &&
      absentIds.every((id) => votes.some(({ nodeId }) => nodeId === id))
    )
  }

  private get peers(): ClusterNode[] {
    const { nodeId, nodes, isShared } = this.options
    const isPeer = (node: ClusterNode) =>
      node.id !== nodeId && hasAnnounced(node) && getReportedStatus(node) !== 'left'
    return isShared ? [...nodes()].filter(isPeer) : []
  }
}
