import { type ClusterNode, getReportedStatus } from '#core/routing-table/node.ts'
import { toNodeId } from '#core/consensus/messages.ts'
import type { PollResult } from '#core/consensus/poll.ts'
import { findAbsentMembers, isMajorityPresent } from '#core/consensus/quorum.ts'
import { listVoters } from './quorum-health.ts'

export interface VotingPeersOptions {
  readonly nodeId: string
  readonly nodes: () => Iterable<ClusterNode>
  /** Whether this node has a `cluster.secret`. Without one, it has no voting peers. */
  readonly isShared: boolean
  /** Returns the ID of the node that coordinates conditional writes, possibly the local node. */
  readonly coordinator: () => string
}

/** What consensus takes from gossip: which nodes to ask, and which are too old to vote. */
export class VotingPeers {
  /** Whether the cluster may contain nodes that this node has not discovered. */
  mayHaveUnknownNodes = (): boolean => false
  private readonly options: VotingPeersOptions
  private readonly startupPeerIds = new Set<string>()
  private isJoining = true

  constructor(options: VotingPeersOptions) {
    this.options = options
  }

  /** The IDs of the reachable nodes that support voting, starting with the local node. */
  get reachableIds(): string[] {
    const peers = this.peers.filter((node) => node.status === 'reachable' && supportsVoting(node))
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
   * because there is no cluster secret or the coordinator is older than 0.4.0.
   */
  get proposerId(): string | undefined {
    const id = this.options.coordinator()
    return this.options.isShared && this.reachableIds.includes(id) ? id : undefined
  }

  /** Updates `bootstrapIds`. Call this only after startup. */
  refresh(): void {
    if (!this.isJoining) return
    for (const { id } of this.peers.filter(supportsVoting)) this.startupPeerIds.add(id)
    this.isJoining = this.mayHaveUnknownNodes()
  }

  /**
   * Checks the quorum rule of releases before 0.4.0, which do not vote: gossip must report a
   * majority of the nodes as reachable. It applies only while the cluster contains such nodes.
   */
  hasLegacyQuorum(): boolean {
    const { peers } = this
    if (peers.every(supportsVoting)) return true
    const ids = [this.options.nodeId, ...peers.map(({ id }) => id)].sort()
    const unreachableIds = peers.flatMap(({ id, status }) => (status === 'reachable' ? [] : id))
    return isMajorityPresent(ids, unreachableIds)
  }

  /**
   * Whether a voter set without a quorum may be replaced automatically, because the cluster runs in
   * one of two modes that do not promise linearizability:
   *
   * - It was rolled back: a 0.3.0 node coordinates, and there is such a node for each absent voter.
   * - No node has a disk, and each absent voter has restarted under its node ID.
   */
  isVoterSetObsolete(poll: PollResult): boolean {
    const { votes, latest, hasQuorum } = poll
    if (hasQuorum || latest === undefined || !this.hasLegacyQuorum()) return false
    const absentIds = findAbsentMembers(listVoters(poll), votes).map(toNodeId)
    const legacyIds = this.peers
      .filter((node) => node.status === 'reachable' && !supportsVoting(node))
      .map(({ id }) => id)
    if (legacyIds.includes(this.options.coordinator())) return legacyIds.length >= absentIds.length
    return (
      votes.every(({ hasDisk }) => !hasDisk) &&
      absentIds.every((id) => votes.some(({ nodeId }) => nodeId === id))
    )
  }

  private get peers(): ClusterNode[] {
    const { nodeId, nodes, isShared } = this.options
    const isPeer = (node: ClusterNode) => node.id !== nodeId && getReportedStatus(node) !== 'left'
    return isShared ? [...nodes()].filter(isPeer) : []
  }
}

function supportsVoting({ features }: ClusterNode): boolean {
  return features.has('votes')
}
