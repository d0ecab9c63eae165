import { isGossipAddress, NODES_MAX, type GossipConfig } from './config.ts'
import type { NodeDelta } from './delta.ts'
import type { DigestEntry } from './digest.ts'
import { ADDRESS_KEY, isReservedKey, type Entry } from './entry.ts'
import type { MembershipEvent } from './events.ts'
import { isTerminatedBy } from './incarnation.ts'
import type { LocalNode } from './local-node.ts'
import { Peer } from './peer.ts'
import { Tombstones, type Tombstone } from './tombstones.ts'

/**
 * The local view of the cluster: the local node, its peers, and tombstones for dead processes.
 *
 *     unknown ──node delta with heartbeat──▶ peer ──dead, replaced──▶ tombstone ──1 h──▶ unknown
 *
 * A digest entry alone never adds a peer, and a tombstone prevents the dead incarnation from being
 * added again.
 *
 * Versions, heartbeats, generations, incarnation numbers and tombstones only move forward, so the
 * state converges regardless of message order and duplication.
 */
export class ClusterState {
  readonly self: LocalNode
  readonly tombstones = new Tombstones()
  private readonly peersById = new Map<string, Peer>()
  private readonly config: GossipConfig
  private readonly emit: (event: MembershipEvent) => void
  /**
   * Messages received before this time are treated as stale, because they may have been buffered
   * during a process stall.
   */
  private staleUntilMs = 0

  constructor(self: LocalNode, config: GossipConfig, emit: (event: MembershipEvent) => void) {
    this.self = self
    this.config = config
    this.emit = emit
  }

  get size(): number {
    return this.peersById.size
  }

  peer(id: string): Peer | undefined {
    return this.peersById.get(id)
  }

  peers(): Iterable<Peer> {
    return this.peersById.values()
  }

  /** Returns the local node or a peer by ID. */
  node(id: string): LocalNode | Peer | undefined {
    return id === this.self.id ? this.self : this.peersById.get(id)
  }

  /**
   * Updates a node's liveness from a gossip digest entry. Key-value updates arrive separately, in
   * deltas.
   */
  applyDigestEntry(digestEntry: DigestEntry, nowMs: number): void {
    if (digestEntry.id === this.self.id) this.self.observeDigestEntry(digestEntry)
    else if (digestEntry.liveness !== 'alive') this.applyDeathNotice(digestEntry, nowMs)
    else if (!this.tombstones.covers(digestEntry.id, digestEntry))
      this.applyAliveEntry(digestEntry, nowMs)
  }

  /** Applies a node delta to the local replica of that node, adding the peer if it is new. */
  applyNodeDelta({ digestEntry, delta }: NodeDelta, nowMs: number): void {
    if (digestEntry.id === this.self.id) return this.self.observeNodeDelta(digestEntry, delta)
    this.applyDigestEntry(digestEntry, nowMs)
    if (this.tombstones.covers(digestEntry.id, digestEntry)) return
    const peer = this.peersById.get(digestEntry.id)
    if (peer === undefined) this.addPeer({ digestEntry, delta }, nowMs)
    else if (peer.generation === digestEntry.generation && peer.status !== 'left') {
      this.emitKeyChanges(peer, peer.state.apply(delta))
    }
  }

  /**
   * Marks peers with overdue heartbeats as unreachable, and removes peers that have been
   * unreachable or departed for longer than `removeAfterMs`.
   */
  detectFailures(nowMs: number, timeoutMultiplier: number): void {
    for (const peer of this.peersById.values()) {
      if (peer.markUnreachableIfOverdue(nowMs, timeoutMultiplier))
        this.emit({ type: 'unreachable', id: peer.id })
      else if (peer.status !== 'reachable' && nowMs - peer.since > this.config.removeAfterMs) {
        this.expirePeer(peer, peer.status === 'left', nowMs)
      }
    }
    this.tombstones.expire(nowMs - this.config.nodeTombstoneTtlMs)
  }

  /**
   * Marks all liveness information as stale after a local stall, since both the state and any
   * buffered messages may be outdated. No peer is advertised as alive until a new heartbeat arrives
   * after the buffers have drained.
   */
  markStale(nowMs: number): void {
    this.staleUntilMs = nowMs + this.config.intervalMs
    for (const peer of this.peersById.values()) peer.markStale()
  }

  /** Returns how many versions the local state lags behind the sender of these digest entries. */
  versionsBehind(digestEntries: readonly DigestEntry[], nowMs: number): number {
    let versionLag = 0
    for (const digestEntry of digestEntries) {
      if (digestEntry.liveness !== 'alive' || digestEntry.id === this.self.id) continue
      const peer = this.peersById.get(digestEntry.id)
      if (peer?.generation === digestEntry.generation) {
        versionLag += Math.max(0, digestEntry.version - peer.state.version)
      } else if (this.isNewPeer(digestEntry, nowMs)) versionLag += digestEntry.version
    }
    return versionLag
  }

  /**
   * Whether the local replica of a node is up to date with `digestEntry`. Also true if no replica
   * is needed, for example because the node is dead.
   */
  isCaughtUpWith(digestEntry: DigestEntry): boolean {
    const { id, generation, liveness, heartbeat, version } = digestEntry
    if (liveness !== 'alive' || heartbeat === 0 || id === this.self.id) return true
    if (this.tombstones.covers(id, digestEntry)) return true
    const peer = this.peersById.get(id)
    if (peer === undefined || peer.generation < generation) return false
    return peer.generation > generation || peer.status === 'left' || peer.state.version >= version
  }

  /**
   * Whether the digest entry describes a peer to add: one that is reported alive, is not yet known,
   * and has no tombstone.
   */
  isNewPeer(digestEntry: DigestEntry, nowMs: number): boolean {
    if (digestEntry.liveness !== 'alive' || digestEntry.heartbeat === 0) return false
    if (nowMs < this.staleUntilMs) return false
    if (digestEntry.id === this.self.id || this.tombstones.covers(digestEntry.id, digestEntry))
      return false
    const peer = this.peersById.get(digestEntry.id)
    if (peer !== undefined) return digestEntry.generation > peer.generation
    return this.peersById.size < NODES_MAX
  }

  private applyAliveEntry(digestEntry: DigestEntry, nowMs: number): void {
    const peer = this.peersById.get(digestEntry.id)
    if (peer === undefined || digestEntry.generation < peer.generation) return
    if (digestEntry.generation > peer.generation) {
      // A newer process has taken this ID, so every incarnation of the old process is dead.
      if (digestEntry.heartbeat > 0) this.expirePeer(peer, true, nowMs)
    } else if (peer.observeDigestEntry(digestEntry, nowMs, nowMs >= this.staleUntilMs))
      this.emit({ type: 'reachable', id: peer.id })
  }

  private applyDeathNotice(digestEntry: DigestEntry, nowMs: number): void {
    const { id, generation, refutationCount } = digestEntry
    const hasLeft = digestEntry.liveness === 'left'
    const peer = this.peersById.get(id)
    if (peer !== undefined) {
      if (!isTerminatedBy(peer, { generation, refutationCount, hasLeft })) return
      const isSameGeneration = peer.generation === generation
      if (isSameGeneration && hasLeft) return this.markLeft(peer, nowMs)
      if (isSameGeneration && !peer.isSuspect(nowMs)) return
      this.expirePeer(peer, peer.status === 'left', nowMs)
    }
    const address = this.tombstones.get(id)?.address ?? ''
    this.tombstones.add({ id, generation, refutationCount, hasLeft, address, since: nowMs })
  }

  private markLeft(peer: Peer, nowMs: number): void {
    const { id, generation, refutationCount } = peer
    if (peer.markLeft(nowMs)) this.emit({ type: 'left', id, generation, refutationCount })
  }

  private addPeer({ digestEntry, delta }: NodeDelta, nowMs: number): void {
    if (!this.isNewPeer(digestEntry, nowMs) || delta.fromVersion !== 0) return
    const peer = new Peer(digestEntry, this.config, nowMs)
    const changedEntries = peer.state.apply(delta)
    const address = peer.state.get(ADDRESS_KEY)
    if (address === undefined || !isGossipAddress(address)) return
    peer.setAddress(address)
    const { id, generation, refutationCount } = peer
    this.peersById.set(id, peer)
    this.emit({ type: 'joined', id, address, generation, refutationCount })
    this.emitKeyChanges(peer, changedEntries)
  }

  private expirePeer(peer: Peer, hasLeft: boolean, nowMs: number): void {
    const { id, generation, refutationCount, address } = peer
    this.peersById.delete(id)
    const tombstone: Tombstone = { id, generation, refutationCount, hasLeft, address, since: nowMs }
    this.tombstones.add(tombstone)
    this.emit({ type: 'expired', id, generation, refutationCount })
  }

  private emitKeyChanges({ id }: Peer, changedEntries: readonly Entry[]): void {
    for (const { key, value, deleted } of changedEntries) {
      if (isReservedKey(key)) continue
      this.emit(deleted ? { type: 'deleted', id, key } : { type: 'upserted', id, key, value })
    }
  }
}
