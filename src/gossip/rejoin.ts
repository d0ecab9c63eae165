import { randomBelow, type Random } from '../std/prng.ts'
import type { ClusterState } from './cluster-state.ts'
import type { GossipConfig } from './config.ts'

/**
 * Unreachable peers are contacted this many times as often as dead ones, because they are more
 * likely to return.
 */
const UNREACHABLE_SHARE = 4

/**
 * Chooses the addresses to contact beyond the reachable peers. It never gives up, so that a
 * partition of any length heals:
 *
 *     unreachable for a minute ──▶ dead for an hour ──▶ unknown
 *     its address is contacted     also contacted       found through the join addresses,
 *                                                      which are always contacted
 */
export class Rejoin {
  private readonly cluster: ClusterState
  private readonly config: GossipConfig
  private readonly random: Random
  private nextJoin = 0
  private nextDead = 0
  private nextUnreachable = 0
  private joinIndex = 0

  constructor(cluster: ClusterState, config: GossipConfig, random: Random) {
    this.cluster = cluster
    this.config = config
    this.random = random
    this.joinIndex = randomBelow(random, Math.max(1, config.join.length))
  }

  /** Addresses that need no contact: this node's own, and those of reachable peers. */
  addressesInTouch(): Set<string> {
    const addresses = new Set([this.config.address])
    for (const peer of this.cluster.peers()) {
      if (peer.status === 'reachable') addresses.add(peer.address)
    }
    return addresses
  }

  /** Addresses of unreachable and dead peers to contact now. */
  dueAddresses(nowMs: number): string[] {
    const { rejoinIntervalMs } = this.config
    const due: (string | undefined)[] = []
    if (nowMs >= this.nextUnreachable) {
      this.nextUnreachable = nowMs + rejoinIntervalMs / UNREACHABLE_SHARE
      due.push(this.pick(this.unreachableAddresses()))
    }
    if (nowMs >= this.nextDead) {
      this.nextDead = nowMs + rejoinIntervalMs
      due.push(this.pick(this.deadAddresses()))
    }
    return due.filter((address) => address !== undefined)
  }

  /**
   * Join addresses to resolve now: all of them while this node has no reachable peer, else one
   * after another.
   */
  dueJoins(nowMs: number): readonly string[] {
    const { join, rejoinIntervalMs } = this.config
    if (nowMs < this.nextJoin || join.length === 0) return []
    this.nextJoin = nowMs + rejoinIntervalMs
    if (this.addressesInTouch().size === 1) return join
    this.joinIndex = (this.joinIndex + 1) % join.length
    return [join[this.joinIndex] as string]
  }

  /** Has the join addresses resolved at the next tick. */
  hurry(): void {
    this.nextJoin = 0
  }

  private unreachableAddresses(): string[] {
    return [...this.cluster.peers()]
      .filter((peer) => peer.status === 'unreachable')
      .map((peer) => peer.address)
  }

  /**
   * Addresses of dead nodes, without those of nodes that left and those that a reachable peer uses
   * now.
   */
  deadAddresses(): string[] {
    const inTouch = this.addressesInTouch()
    return [...this.cluster.tombstones.values()]
      .filter(({ left, address }) => !left && address !== '' && !inTouch.has(address))
      .map((tombstone) => tombstone.address)
  }

  private pick(addresses: readonly string[]): string | undefined {
    return addresses[randomBelow(this.random, addresses.length)]
  }
}
