import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { WANTS_UPSTREAMS_KEY, type ClusterNode } from '#core/routing-table/node.ts'
import {
  upstreamsToHandOver,
  upstreamsToDonate,
  upstreamsToShed,
  type RebalanceConfig,
} from '#core/routing-table/rebalance.ts'
import type { Logger } from '#io/log/logger.ts'
import type { RebalanceRequest, NodeRedialRequest } from '../tunnel-set.ts'
import { UpstreamDemand, type HandshakeObservations } from './upstream-demand.ts'

/** How often a node compares its load with its peers. */
const INTERVAL_MS = 1_000

/** The maximum number of upstreams to hand over per round to a peer that has requested more. */
const SHED_TUNNELS_PER_ROUND_MAX = 50

export interface RebalancerOptions {
  readonly config: RebalanceConfig
  readonly table: ClusterTable
  readonly upstreams: SheddableUpstreams
  readonly listeners: HandshakeObservations
  /** Advertises one of this node's gossip keys. */
  readonly advertise: (key: string, value: string) => void
  readonly logger: Logger
}

/** The upstreams of this node or of one of its workers. */
export interface SheddableUpstreams {
  /** The number of active upstreams, excluding those that are draining. */
  readonly activeCount: number
  redial(request: RebalanceRequest): void
  /** Each worker's upstreams, if the node has workers. */
  readonly workers?: readonly SheddableUpstreams[]
}

/**
 * Rebalances upstreams across the cluster by asking listeners to reconnect. A node sheds upstreams
 * if it has far more than the average. It also sheds them at the request of a peer whose upstream
 * count does not exceed its own (see UpstreamDemand). Otherwise it rebalances between its own
 * workers.
 */
export class Rebalancer {
  private readonly options: RebalancerOptions
  private readonly demand: UpstreamDemand
  private isRequestingUpstreams = false
  private timer: NodeJS.Timeout | undefined

  constructor(options: RebalancerOptions) {
    this.options = options
    this.demand = new UpstreamDemand(options.listeners)
  }

  start(): void {
    this.timer = setInterval(() => this.rebalance(), INTERVAL_MS)
  }

  stop(): void {
    clearInterval(this.timer)
  }

  private rebalance(): void {
    const { config, table, upstreams, logger } = this.options
    const peers = getAvailablePeers(table)
    const peerCounts = peers.map(({ count }) => count)
    this.updateDemand(peerCounts)
    const requestingPeer = this.isRequestingUpstreams ? undefined : findRequestingPeer(peers)
    if (config.threshold === 0 && requestingPeer === undefined) return
    const localCount = upstreams.activeCount
    const excessCount = upstreamsToShed(localCount, peerCounts, config)
    const donatedCount =
      requestingPeer === undefined
        ? 0
        : Math.min(
            upstreamsToDonate(localCount, requestingPeer.count, peerCounts.length + 1),
            SHED_TUNNELS_PER_ROUND_MAX,
          )
    const count = Math.max(excessCount, donatedCount)
    if (count === 0) return this.balanceWorkers(peerCounts)
    logger.info('rebalancing', { upstreams: localCount, 'sent-away': count })
    if (requestingPeer !== undefined && donatedCount > excessCount) {
      upstreams.redial({
        reason: 'peer-seeks',
        count,
        there: [...requestingPeer.node.endpoints.keys()],
      })
    } else upstreams.redial({ reason: 'node-has-too-many', count })
  }

  /**
   * Rebalances upstreams between worker processes. The counts become uneven when a worker dies,
   * because its listeners reconnect to the other workers before a replacement starts.
   */
  private balanceWorkers(peerCounts: readonly number[]): void {
    const { config, upstreams, logger } = this.options
    const { workers } = upstreams
    if (workers === undefined) return
    const activeCounts = workers.map(({ activeCount }) => activeCount)
    const handOverCounts = upstreamsToHandOver(activeCounts, peerCounts, config)
    for (const [i, count] of handOverCounts.entries()) {
      if (count === 0) continue
      logger.info('rebalancing workers', { upstreams: activeCounts[i], 'sent-away': count })
      workers[i]?.redial({ reason: 'worker-has-too-many', count })
    }
  }

  /** Advertises whether this node requests upstreams from its peers. */
  private updateDemand(peerCounts: readonly number[]): void {
    const isRequestingUpstreams = this.demand.isActive(performance.now(), () =>
      this.hasFewestUpstreams(peerCounts),
    )
    if (isRequestingUpstreams === this.isRequestingUpstreams) return
    this.isRequestingUpstreams = isRequestingUpstreams
    this.options.advertise(WANTS_UPSTREAMS_KEY, String(isRequestingUpstreams))
  }

  /**
   * Whether this node has the fewest upstreams and some peer has more. A least-connections load
   * balancer then sends all new tunnels here.
   */
  private hasFewestUpstreams(peerCounts: readonly number[]): boolean {
    const localCount = this.options.upstreams.activeCount
    return Math.min(...peerCounts) >= localCount && Math.max(...peerCounts) > localCount
  }
}

/** A peer node and its tunnel count. */
interface Peer {
  readonly node: ClusterNode
  readonly count: number
}

/**
 * Finds the peer that is requesting upstreams. If there are several, picks the one with the fewest
 * tunnels.
 */
function findRequestingPeer(peers: readonly Peer[]): Peer | undefined {
  return peers.filter(({ node }) => node.wantsUpstreams).sort((a, b) => a.count - b.count)[0]
}

/** Returns the peers that can accept listeners: those that are reachable and not draining. */
export function getAvailablePeers(table: ClusterTable): readonly Peer[] {
  const nodes = [...table.nodes()].filter((node) => {
    const isPeerNode = node !== table.localNode && !node.isWorker
    return isPeerNode && node.status === 'reachable' && !node.isLeaving
  })
  return nodes.map((node) => ({ node, count: table.countTunnels(node) }))
}

/** Whether this node, including its workers, has more tunnels than every other node. */
export function hasMostTunnels(table: ClusterTable): boolean {
  const localProcesses = [...table.nodes()].filter(
    (node) => node === table.localNode || node.isWorker,
  )
  const count = localProcesses.reduce((sum, node) => sum + table.countTunnels(node), 0)
  return getAvailablePeers(table).every((peer) => peer.count < count)
}

/** A node's tunnels across all of its workers. */
export interface NodeTunnels extends SheddableUpstreams {
  readonly count: number
  redial(request: NodeRedialRequest): void
}
