import type { ClusterTable } from '../../cluster/cluster-table.ts'
import { upstreamsToShed } from '../../cluster/rebalance.ts'
import type { Logger } from '../../log/logger.ts'
import type { AdminServer } from '../admin/admin-server.ts'
import type { DrainDocument, RebalanceDocument } from '../features/nodes/node-operations.ts'
import type { NodeTunnels, Traffic } from './node-traffic.ts'
import type { Membership } from '../peers/membership.ts'
import { NODE_CALLS } from '../features/nodes/node-actions.ts'
import type { NodeCalls } from '../calls/node-calls.ts'
import { stayingPeers, upstreamCount } from '../tunnels/rebalancer.ts'

export interface NodeDrainOptions {
  readonly nodeId: string
  readonly table: ClusterTable
  readonly calls: NodeCalls
  readonly membership: Membership
  readonly traffic: Traffic
  readonly tunnels: NodeTunnels
  readonly admin: AdminServer
  readonly logger: Logger
}

/** Sheds all that is above the average. */
const TO_THE_AVERAGE = { threshold: Number.EPSILON, shedRate: 1, minConns: 0 }

/**
 * Takes the node out of traffic while it runs, and back. Clients are served all the time:
 *
 *     serving ──drain──▶ draining   not ready, no new tunnels, those that are here move away
 *        ▲                  │
 *        └──────undo────────┘
 *
 * Not while the node stops: load balancers would send it requests that it cannot finish.
 */
export class NodeDrain {
  private readonly options: NodeDrainOptions
  private isDraining = false
  private isStopping = false

  constructor(options: NodeDrainOptions) {
    this.options = options
    const { calls } = options
    const handle = (name: string, act: () => unknown): void => {
      const actUnlessStopping = (): unknown => {
        if (this.isStopping) throw new Error('the node is stopping')
        return act()
      }
      calls.handle(name, actUnlessStopping, { needsSecret: true })
    }
    handle(NODE_CALLS.drain, () => this.drain())
    handle(NODE_CALLS.undo, () => this.undo())
    handle(NODE_CALLS.rebalance, () => this.rebalance())
  }

  /** The node stops for good: operators cannot take it back. */
  stop(): void {
    this.isStopping = true
  }

  private drain(): DrainDocument {
    const { table, membership, traffic, tunnels, admin, logger } = this.options
    if (stayingPeers(table).length === 0) throw new Error('no other node can take its tunnels')
    if (this.isDraining) return this.state()
    this.isDraining = true
    logger.info('draining on request of an operator', { tunnels: tunnels.stayingCount })
    admin.draining()
    traffic.leave()
    membership.tellLeaving()
    tunnels.redial({ reason: 'node-drains' })
    return this.state()
  }

  private undo(): DrainDocument {
    const { membership, traffic, admin, logger } = this.options
    if (!this.isDraining) return this.state()
    this.isDraining = false
    logger.info('serving again on request of an operator')
    membership.tellStaying()
    traffic.stay()
    admin.ready()
    return this.state()
  }

  private rebalance(): RebalanceDocument {
    const { nodeId, table, tunnels } = this.options
    const others = stayingPeers(table).map(upstreamCount)
    const moving = upstreamsToShed(tunnels.stayingCount, others, TO_THE_AVERAGE)
    tunnels.redial({ reason: 'node-has-too-many', count: moving })
    return { id: nodeId, moving }
  }

  private state(): DrainDocument {
    const { nodeId, tunnels } = this.options
    return { id: nodeId, draining: this.isDraining, tunnels: tunnels.count }
  }
}
