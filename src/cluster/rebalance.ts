export interface RebalanceConfig {
  /** How far a node may exceed the average, as a share of it. 0 turns rebalancing off. */
  readonly threshold: number
  /** The number of upstreams that a node sheds at once, as a share of the average. */
  readonly shedRate: number
  /** A node with fewer upstreams sheds none. */
  readonly minConns: number
}

/**
 * The number of upstreams that a node closes now, so that they reconnect to nodes with fewer.
 * `local` is its own number without those that are moving already; `others` are the numbers of the
 * other live nodes.
 *
 *     average        average × (1 + threshold)      local
 *        ├───────────────────┤─ ─ ─ ─ ─ shed ─ ─ ─ ─ ─┤      at most average × shedRate at once
 *
 * A node sheds only the part above the threshold. An upstream that arrives at a full node makes
 * that node shed one. Some nodes always have room and keep what they receive, so the moves end.
 */
export function upstreamsToShed(
  local: number,
  others: readonly number[],
  config: RebalanceConfig,
): number {
  return excessOf(local, averageOf([local, ...others]), config)
}

/**
 * The number of upstreams that each of a node's `workers` hands over to the others now. `others`
 * are the numbers of the other live nodes: behind a load balancer most upstreams go there instead,
 * so a worker keeps its part of the cluster's average even if the other workers have none.
 */
export function upstreamsToHandOver(
  workers: readonly number[],
  others: readonly number[],
  config: RebalanceConfig,
): number[] {
  const local = averageOf(workers) * workers.length
  const average = Math.max(local, averageOf([local, ...others])) / workers.length
  return workers.map((count) => excessOf(count, average, config))
}

function averageOf(counts: readonly number[]): number {
  return counts.reduce((sum, count) => sum + count, 0) / counts.length
}

function excessOf(
  local: number,
  average: number,
  { threshold, shedRate, minConns }: RebalanceConfig,
): number {
  if (threshold === 0 || local < minConns) return 0
  const excess = Math.floor(local - average * (1 + threshold))
  return Math.max(0, Math.min(excess, Math.ceil(average * shedRate)))
}

/**
 * The number of upstreams that a node with `local` sends to one of `nodeCount` nodes that seeks
 * some and has `seeker`. When all nodes do so, the seeker has at least as many as the least of
 * them. A load balancer by least connections then leads dials to other nodes, too.
 */
export function upstreamsToLend(local: number, seeker: number, nodeCount: number): number {
  return Math.max(0, Math.ceil((local - seeker) / nodeCount))
}
