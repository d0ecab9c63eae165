import { BoundedMap } from '#std/bounded-map.ts'
import type { ClusterState } from './cluster-state.ts'
import { NODES_MAX, TOMBSTONES_MAX } from './config.ts'
import type { MembershipEvent } from './events.ts'

/**
 * Tracks the nodes that were removed without having left. Such a node may have crashed, or may
 * still be serving behind a partition. It counts as lost until it returns, another node takes its
 * ID or its address, an operator forgets it, or its tombstone expires.
 */
export class LostNodes {
  private readonly cluster: ClusterState
  private readonly localAddress: string
  /** Maps each gossip address to the peer that was last seen alive there. */
  private readonly idsByAddress = new BoundedMap<string, string>(NODES_MAX + TOMBSTONES_MAX)

  constructor(cluster: ClusterState, localAddress: string) {
    this.cluster = cluster
    this.localAddress = localAddress
  }

  get ids(): string[] {
    const { cluster } = this
    return [...cluster.tombstones.values()]
      .filter(({ id, address, hasLeft }) => !hasLeft && this.idsByAddress.get(address) === id)
      .flatMap(({ id }) => (cluster.node(id) === undefined ? id : []))
  }

  observe({ type, id }: MembershipEvent): void {
    const peer = this.cluster.peer(id)
    if (peer === undefined || (type !== 'joined' && type !== 'reachable')) return
    // A starting node can learn of a crashed node after its replacement, or be that replacement.
    const holder = this.cluster.peer(this.idsByAddress.get(peer.address) ?? '')
    const isHeldByNewer = holder?.address === peer.address && holder.generation > peer.generation
    if (isHeldByNewer || peer.address === this.localAddress) return
    this.idsByAddress.delete(peer.address)
    this.idsByAddress.set(peer.address, id)
  }

  /** Forgets the lost nodes, and the unreachable ones that would become lost. Returns their IDs. */
  forget(): string[] {
    const unreachablePeers = [...this.cluster.peers()].filter(
      ({ status }) => status === 'unreachable',
    )
    const absentIds = new Set([...this.ids, ...unreachablePeers.map(({ id }) => id)])
    const entries = [...this.idsByAddress].filter(([, id]) => absentIds.has(id))
    for (const [address] of entries) this.idsByAddress.delete(address)
    return entries.map(([, id]) => id)
  }
}
