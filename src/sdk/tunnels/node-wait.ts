import type { Random } from '#std/prng.ts'
import { NodeSearch } from './node-search.ts'

/** A tunnel that is waiting to dial again. */
export interface NodeWaiter {
  /** The number of nodes that the listener's other tunnels are connected to. */
  readonly siblingCount: number
  /** Called when the cluster has more nodes than `siblingCount`. Dial within `withinMs`. */
  onNodeJoined(nodeCount: number, withinMs: number): void
  /** Called when nodes are reachable again. Dial within `withinMs`. */
  onNodesReachable(withinMs: number): void
}

/**
 * Minimum interval between a tunnel's dials while it waits for a node. With many waiting tunnels,
 * the interval grows to keep the total rate within DIALS_PER_SECOND.
 */
const POLL_INTERVAL_MS = 2_000
const DIALS_PER_SECOND = 5

/**
 * To avoid a thundering herd, tunnels that are woken together spread their dials over WAKE_BASE_MS
 * plus WAKE_PER_TUNNEL_MS per tunnel. The DialQueue slows them further if the nodes cannot keep up.
 */
const WAKE_PER_TUNNEL_MS = 1
const WAKE_BASE_MS = 200

/**
 * Coordinates a process's waiting tunnels, so that all of them benefit from what one dial
 * discovers. A tunnel waits for one of three reasons:
 *
 * - Its listener already has a tunnel to every node. It waits until a node joins.
 * - It failed to reach a node. It backs off exponentially until any tunnel succeeds.
 * - It reaches only nodes that its listener is already connected to. See NodeSearch.
 */
export class NodeWaitList {
  readonly search = new NodeSearch(getWakeWindowMs)
  private readonly waiters = new Set<NodeWaiter>()
  /** A lower bound of the waiters' `siblingCount`, which saves a scan on every handshake. */
  private siblingCountMin = Infinity
  private readonly failedWaiters = new Set<NodeWaiter>()
  /** Tunnels whose backoff was cut short and that have not failed since. */
  private readonly earlyWokenWaiters = new WeakSet<NodeWaiter>()
  private readonly random: Random

  constructor(random: Random = Math.random) {
    this.random = random
  }

  /**
   * Registers a tunnel whose listener is already connected to every node. Returns the minimum
   * delay until its next dial.
   */
  waitForNewNode(waiter: NodeWaiter): number {
    this.waiters.add(waiter)
    this.siblingCountMin = Math.min(this.siblingCountMin, waiter.siblingCount)
    const intervalMs = Math.max(POLL_INTERVAL_MS, (this.waiters.size * 1_000) / DIALS_PER_SECOND)
    return Math.round(intervalMs * (0.5 + this.random()))
  }

  /**
   * Registers a tunnel that failed to reach a node, so that it is woken when another tunnel
   * connects. A tunnel that fails right after being woken is not registered again. Otherwise each
   * success of another tunnel would wake it, causing a tight dial loop.
   */
  waitAfterFailure(waiter: NodeWaiter): void {
    if (!this.earlyWokenWaiters.delete(waiter)) this.failedWaiters.add(waiter)
  }

  remove(waiter: NodeWaiter): void {
    this.waiters.delete(waiter)
    this.failedWaiters.delete(waiter)
  }

  /** Called when a node reports the cluster size. Wakes the tunnels that can now connect. */
  reportClusterSize(nodeCount: number): void {
    const failedWaiters = [...this.failedWaiters]
    this.failedWaiters.clear()
    for (const waiter of failedWaiters) {
      this.earlyWokenWaiters.add(waiter)
      waiter.onNodesReachable(getWakeWindowMs(failedWaiters.length))
    }
    if (nodeCount <= this.siblingCountMin) return
    this.siblingCountMin = nodeCount
    const waiters = [...this.waiters].filter(({ siblingCount }) => siblingCount < nodeCount)
    for (const waiter of waiters) {
      this.waiters.delete(waiter)
      waiter.onNodeJoined(nodeCount, getWakeWindowMs(waiters.length))
    }
  }
}

function getWakeWindowMs(waiterCount: number): number {
  return WAKE_BASE_MS + waiterCount * WAKE_PER_TUNNEL_MS
}
