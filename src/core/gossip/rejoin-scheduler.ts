import { randomBelow, type Random } from '#std/prng.ts'
import type { ClusterState } from './cluster-state.ts'
import type { GossipConfig } from './config.ts'

/**
 * Unreachable peers are retried this many times more often than dead ones, because they are more
 * likely to come back.
 */
const UNREACHABLE_RETRY_FACTOR = 4

/**
 * Schedules reconnection attempts to unreachable peers, dead peers and the join addresses. It
 * retries forever, so a partition heals no matter how long it lasted:
 *
 *     unreachable for a minute ──▶ dead for an hour ──▶ unknown
 *     its address is retried       still retried        rediscovered through the join
 *                                                       addresses, which are always retried
 */
export class RejoinScheduler {
  private readonly cluster: ClusterState
  private readonly config: GossipConfig
  private readonly random: Random
  private nextJoinMs = 0
  private nextDeadRetryMs = 0
  private nextUnreachableRetryMs = 0
  private joinIndex = 0

  constructor(cluster: ClusterState, config: GossipConfig, random: Random) {
    this.cluster = cluster
    this.config = config
    this.random = random
    this.joinIndex = randomBelow(random, Math.max(1, config.join.length))
  }

  /** Returns the addresses that need no retry: the local node's and those of reachable peers. */
  getConnectedAddresses(): Set<string> {
    const addresses = new Set([this.config.address])
    for (const peer of this.cluster.peers()) {
      if (peer.status === 'reachable') addresses.add(peer.address)
    }
    return addresses
  }

  /** Returns the addresses of unreachable and dead peers that are due for a retry. */
  dueAddresses(nowMs: number): string[] {
    const { rejoinIntervalMs } = this.config
    const addresses: (string | undefined)[] = []
    if (nowMs >= this.nextUnreachableRetryMs) {
      this.nextUnreachableRetryMs = nowMs + rejoinIntervalMs / UNREACHABLE_RETRY_FACTOR
      addresses.push(this.pickRandom(this.unreachableAddresses()))
    }
    if (nowMs >= this.nextDeadRetryMs) {
      this.nextDeadRetryMs = nowMs + rejoinIntervalMs
      addresses.push(this.pickRandom(this.deadAddresses()))
    }
    return addresses.filter((address) => address !== undefined)
  }

  /**
   * Returns the join addresses to resolve now: all of them while no peer is reachable, otherwise
   * one at a time in round-robin order.
   */
  dueJoinAddresses(nowMs: number): readonly string[] {
    const { join, rejoinIntervalMs } = this.config
    if (nowMs < this.nextJoinMs || join.length === 0) return []
    this.nextJoinMs = nowMs + rejoinIntervalMs
    if (this.getConnectedAddresses().size === 1) return join
    this.joinIndex = (this.joinIndex + 1) % join.length
    return [join[this.joinIndex] as string]
  }

  /** Schedules the join addresses to be resolved again on the next tick. */
  scheduleJoinNow(): void {
    this.nextJoinMs = 0
  }

  private unreachableAddresses(): string[] {
    return [...this.cluster.peers()]
      .filter((peer) => peer.status === 'unreachable')
      .map((peer) => peer.address)
  }

  /**
   * Returns the addresses of dead nodes, excluding nodes that left gracefully and addresses that a
   * reachable peer now uses.
   */
  deadAddresses(): string[] {
    const connectedAddresses = this.getConnectedAddresses()
    return [...this.cluster.tombstones.values()]
      .filter(
        ({ hasLeft, address }) => !hasLeft && address !== '' && !connectedAddresses.has(address),
      )
      .map((tombstone) => tombstone.address)
  }

  private pickRandom(addresses: readonly string[]): string | undefined {
    return addresses[randomBelow(this.random, addresses.length)]
  }
}
