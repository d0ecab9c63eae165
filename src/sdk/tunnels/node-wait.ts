import type { Random } from '../../std/prng.ts'

/** A tunnel that waits before it dials again. */
export interface NodeWaiter {
  /** The number of nodes that the other tunnels of its listener lead to. */
  readonly siblingCount: number
  /** The cluster has `nodeCount` nodes, more than `siblingCount`: dial within `withinMs`. */
  found(nodeCount: number, withinMs: number): void
  /** Nodes can be reached again: dial within `withinMs`. */
  reachable(withinMs: number): void
}

/** A single tunnel dials at this interval; many tunnels together dial so often per second. */
const ALONE_MS = 2_000
const DIALS_PER_SECOND = 5

/** The tunnels that learn something dial spread over HURRY_MS and SPACING_MS for each of them. */
const SPACING_MS = 5
const HURRY_MS = 200

/**
 * The tunnels of one program that wait, for one of two reasons. What the dial of one tunnel shows,
 * all of them learn:
 *
 * - Their listeners have a tunnel to every node. Each dials now and then until a node joins.
 * - They failed to reach a node. Each waits longer after each failure, until one of them succeeds.
 */
export class NodeWait {
  private readonly waiters = new Set<NodeWaiter>()
  private readonly failed = new Set<NodeWaiter>()
  /** Waiters that were told to dial early, and have not failed since. */
  private readonly hurried = new WeakSet<NodeWaiter>()
  private readonly random: Random

  constructor(random: Random = Math.random) {
    this.random = random
  }

  /** Adds a tunnel without a node to lead to. Returns the delay until its next dial. */
  begin(waiter: NodeWaiter): number {
    this.waiters.add(waiter)
    const intervalMs = Math.max(ALONE_MS, (this.waiters.size * 1_000) / DIALS_PER_SECOND)
    return Math.round(intervalMs * (0.5 + this.random()))
  }

  /**
   * Adds a tunnel that reached no node and waits on its own. Not after an early dial: a tunnel that
   * fails beside others that do not would be dialled in a loop.
   */
  beginAfterFailure(waiter: NodeWaiter): void {
    if (!this.hurried.delete(waiter)) this.failed.add(waiter)
  }

  end(waiter: NodeWaiter): void {
    this.waiters.delete(waiter)
    this.failed.delete(waiter)
  }

  /** A node has reported the size of the cluster. The tunnels that waited for this dial soon. */
  found(nodeCount: number): void {
    const failed = [...this.failed]
    this.failed.clear()
    for (const waiter of failed) {
      this.hurried.add(waiter)
      waiter.reachable(withinMs(failed.length))
    }
    const waiters = [...this.waiters].filter(({ siblingCount }) => siblingCount < nodeCount)
    for (const waiter of waiters) {
      this.waiters.delete(waiter)
      waiter.found(nodeCount, withinMs(waiters.length))
    }
  }
}

function withinMs(waiterCount: number): number {
  return HURRY_MS + waiterCount * SPACING_MS
}
