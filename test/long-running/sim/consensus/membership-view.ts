import {
  type ClusterNode,
  EXTENDED_RECORDS_DIGEST_KEY,
  type NodeStatus,
  RECORDS_DIGEST_KEY,
} from '#core/routing-table/node.ts'
import { GOSSIPED_FEATURES } from '#core/protocol/node-announcement.ts'
import type { Cluster } from './cluster.ts'
import type { Host } from './host.ts'
import type { VoterNode } from './voter-node.ts'

const FEATURES = new Set(GOSSIPED_FEATURES.flatMap(([, names]) => names.split(' ')))

type Entry = ClusterNode & { readonly process: VoterNode }

/**
 * What one node believes about the cluster. It replaces gossip, which costs more CPU time and is
 * wrong less often. A view is stale between refreshes, and faults can falsify it.
 */
export class MembershipView {
  readonly entries = new Map<string, Entry>()
  /** Makes the node take itself for the oldest, and hence for the coordinator. */
  claimsToBeOldest = false
  private readonly cluster: Cluster
  private readonly owner: VoterNode

  constructor(cluster: Cluster, owner: VoterNode) {
    this.cluster = cluster
    this.owner = owner
  }

  getStartMs(id: string): number | undefined {
    if (this.claimsToBeOldest && id === this.owner.id) return 0
    return this.entries.get(id)?.process.startMs
  }

  findReachable(id: string): Host | undefined {
    const entry = this.entries.get(id)
    return entry?.status === 'reachable' ? entry.process.host : undefined
  }

  refresh(): void {
    const isAudible = ({ host }: VoterNode) => !host.blocked.has(this.owner.host)
    for (const [id, entry] of this.entries) {
      const { process, status } = entry
      if (status !== 'reachable' || (process.isRunning && isAudible(process))) continue
      const hasLeft = process.hasLeft && isAudible(process)
      this.entries.set(id, { ...entry, status: hasLeft ? 'left' : 'unreachable' })
    }
    for (const node of this.cluster.nodes) if (isAudible(node)) this.set(node, 'reachable')
  }

  /** Learns the nodes that a peer knows, as the initial sync does. */
  copyFrom(peer: MembershipView): void {
    for (const [id, entry] of peer.entries) if (!this.entries.has(id)) this.entries.set(id, entry)
  }

  /** Suspects or forgets random peers, whether or not they are running. */
  falsify(): void {
    for (const [id, { process }] of this.entries) {
      if (process === this.owner) continue
      const chance = this.cluster.sim.random()
      if (chance < 0.4) this.entries.delete(id)
      else if (chance < 0.7) this.set(process, 'unreachable')
    }
  }

  private set(process: VoterNode, status: NodeStatus): void {
    const { id, state, advertised } = process
    this.entries.set(id, {
      id,
      process,
      status,
      features: FEATURES,
      isLeaving: state === 'stopping',
      proxyAddress: process.isServing ? `${id}:8000` : '',
      records: advertised.get(RECORDS_DIGEST_KEY) ?? '',
      extendedRecordsDigest: advertised.get(EXTENDED_RECORDS_DIGEST_KEY) ?? '',
    } as unknown as Entry)
  }
}
