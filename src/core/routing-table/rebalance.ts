export interface RebalanceConfig {
  /**
   * How far a node's upstream count may exceed the cluster average, as a fraction of that average.
   * 0 disables rebalancing.
   */
  readonly threshold: number
  /** The maximum number of upstreams to shed per round, as a fraction of the cluster average. */
  readonly shedRate: number
  /** A node with fewer upstreams than this never sheds any. */
  readonly minConns: number
}

/**
 * Returns how many upstreams the node should disconnect now so that they reconnect to less loaded
 * nodes. `localCount` is the node's upstream count, excluding upstreams that are already
 * reconnecting. `otherCounts` holds the counts of the other live nodes.
 *
 *     average        average × (1 + threshold)      local
 *        ├───────────────────┤─ ─ ─ ─ ─ shed ─ ─ ─ ─ ─┤      at most average × shedRate at once
 *
 * A node sheds only the excess above the threshold. An upstream that reconnects to a full node
 * causes that node to shed another upstream. Some nodes always have spare capacity and keep what
 * they receive, so rebalancing converges.
 */
export function upstreamsToShed(
  localCount: number,
  otherCounts: readonly number[],
  config: RebalanceConfig,
): number {
  return computeExcess(localCount, computeAverage([localCount, ...otherCounts]), config)
}

/** Returns how many upstreams the node can shed without falling below the cluster average. */
export function upstreamsAboveAverage(localCount: number, otherCounts: readonly number[]): number {
  return Math.max(0, Math.floor(localCount - computeAverage([localCount, ...otherCounts])))
}

/**
 * Returns how many upstreams each worker process should shed to rebalance a node's workers.
 * `workerCounts` and `otherCounts` hold the upstream counts of the local workers and of the other
 * live nodes.
 *
 * Behind a load balancer, most shed upstreams reconnect to other nodes. To avoid underloading this
 * node, a worker never sheds below the cluster's per-node average divided by the worker count, even
 * if the other workers have no upstreams.
 */
export function upstreamsToHandOver(
  workerCounts: readonly number[],
  otherCounts: readonly number[],
  config: RebalanceConfig,
): number[] {
  const localCount = computeAverage(workerCounts) * workerCounts.length
  const average =
    Math.max(localCount, computeAverage([localCount, ...otherCounts])) / workerCounts.length
  return workerCounts.map((count) => computeExcess(count, average, config))
}

function computeAverage(counts: readonly number[]): number {
  return counts.reduce((sum, count) => sum + count, 0) / counts.length
}

function computeExcess(
  localCount: number,
  average: number,
  { threshold, shedRate, minConns }: RebalanceConfig,
): number {
  if (threshold === 0 || localCount < minConns) return 0
  const excess = Math.floor(localCount - average * (1 + threshold))
  return Math.max(0, Math.min(excess, Math.ceil(average * shedRate)))
}

/**
 * Returns how many upstreams a node with `localCount` upstreams should shed to an underloaded node
 * that has `requesterCount` upstreams, in a cluster of `nodeCount` nodes. Once every node has done
 * so, the underloaded node has at least as many upstreams as its least loaded peer. A
 * least-connections load balancer then stops sending every new connection to that one node.
 */
export function upstreamsToDonate(
  localCount: number,
  requesterCount: number,
  nodeCount: number,
): number {
  return Math.max(0, Math.ceil((localCount - requesterCount) / nodeCount))
}
