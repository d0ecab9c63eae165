import { upstreamsAboveAverage } from '#core/routing-table/rebalance.ts'
import { parseNoBody, defineCall, createCallHandler, type Call } from '../../cluster/rpc/call.ts'
import { getAvailablePeers } from '../../tunnels/rebalancing/rebalancer.ts'
import { type NodeServices, type PrimaryServices, definePrimaryFeature } from '../feature.ts'
import { unknownNodeError } from './cluster-operations.ts'
import type { ApiError } from '../../admin/api/api-error.ts'
import { operation } from '../../admin/api/operation.ts'
import { flag, integer, object, text, type InferValue } from '../../admin/api/schema.ts'

const drainSchema = object('Drain', 'The drain status of a node.', {
  id: text('The node ID.'),
  draining: flag(
    'Whether the node is draining. A draining node fails its readiness check, accepts no new ' +
      'tunnels, and asks its existing tunnels to reconnect to other nodes.',
  ),
  tunnels: integer('The number of tunnels still connected to the node.'),
})

const rebalanceSchema = object('Rebalance', 'The result of moving tunnels to less loaded nodes.', {
  id: text('The node ID.'),
  moving: integer(
    'The number of tunnels that were asked to reconnect to other nodes. It equals this ' +
      "node's tunnel count minus the cluster average.",
  ),
})

export type DrainDocument = InferValue<typeof drainSchema>
export type RebalanceDocument = InferValue<typeof rebalanceSchema>

const ACTION_CALL_OPTIONS = { parse: parseNoBody, needsSecret: true, merge: 'primary' } as const
const DRAIN_CALL = defineCall<null, DrainDocument>({ name: 'drain-node', ...ACTION_CALL_OPTIONS })
const UNDO_DRAIN_CALL = defineCall<null, DrainDocument>({
  name: 'undo-drain',
  ...ACTION_CALL_OPTIONS,
})
const REBALANCE_CALL = defineCall<null, RebalanceDocument>({
  name: 'rebalance-node',
  ...ACTION_CALL_OPTIONS,
})

/**
 * Drains, undrains and rebalances a running node. Clients are served throughout:
 *
 *     serving ──drain──▶ draining   not ready, no new tunnels, existing tunnels reconnect elsewhere
 *        ▲                  │
 *        └──────undo────────┘
 *
 * These actions are rejected during shutdown, because load balancers could otherwise send the node
 * requests that it cannot finish.
 */
class NodeActions {
  readonly handlers = [
    createCallHandler(DRAIN_CALL, () => this.requireRunning().drain()),
    createCallHandler(UNDO_DRAIN_CALL, () => this.requireRunning().cancelDrain()),
    createCallHandler(REBALANCE_CALL, () => this.requireRunning().rebalance()),
  ]
  private readonly node: NodeServices
  private readonly primary: PrimaryServices
  /** Cancels the drain. Set only while the node is draining. */
  private undoDrain: (() => void) | undefined
  private isStopping = false

  constructor(node: NodeServices, primary: PrimaryServices) {
    this.node = node
    this.primary = primary
  }

  /** Forwards an admin action to the target node over RPC. */
  async forward<Result>(id: string, call: Call<null, Result>): Promise<Result | ApiError> {
    const { table, calls } = this.node
    const node = id === 'local' ? table.localNode : table.node(id)
    return node === undefined ? unknownNodeError(id) : calls.call(node.id, call, null)
  }

  beginShutdown(): void {
    this.isStopping = true
  }

  private requireRunning(): this {
    if (this.isStopping) throw new Error('the node is stopping')
    return this
  }

  private drain(): DrainDocument {
    const { table, logger } = this.node
    if (getAvailablePeers(table).length === 0) {
      throw new Error(
        'the node cannot be drained, because no other node can take its tunnels; ' +
          'a single node can be restarted without a drain',
      )
    }
    if (this.undoDrain !== undefined) return this.getDrainStatus()
    const logFields = { tunnels: this.primary.tunnels.activeCount }
    logger.child('upstream').info("draining at an operator's request", logFields)
    this.undoDrain = this.primary.drain()
    return this.getDrainStatus()
  }

  private cancelDrain(): DrainDocument {
    if (this.undoDrain === undefined) return this.getDrainStatus()
    this.node.logger.child('upstream').info("drain cancelled at an operator's request")
    this.undoDrain()
    this.undoDrain = undefined
    return this.getDrainStatus()
  }

  private rebalance(): RebalanceDocument {
    const { nodeId, table } = this.node
    const { tunnels } = this.primary
    const peerTunnelCounts = getAvailablePeers(table).map(({ count }) => count)
    const tunnelsToMove = upstreamsAboveAverage(tunnels.activeCount, peerTunnelCounts)
    tunnels.redial({ reason: 'node-has-too-many', count: tunnelsToMove })
    return { id: nodeId, moving: tunnelsToMove }
  }

  private getDrainStatus(): DrainDocument {
    const draining = this.undoDrain !== undefined
    return { id: this.node.nodeId, draining, tunnels: this.primary.tunnels.count }
  }
}

const params = { id: text('A node ID, or `local` for the responding node.') }

const drainNode = operation({
  id: 'drainNode',
  method: 'POST',
  path: '/nodes/{id}/drain',
  scope: 'write',
  resource: 'node',
  summary: 'Drains a node before maintenance.',
  description:
    'The node keeps serving clients but fails its readiness check, so load balancers choose ' +
    'other nodes. Its tunnels reconnect to other nodes. An agent that can reach only this ' +
    'node goes offline. The ' +
    'drain lasts until it is cancelled or the node restarts.',
  params,
  response: drainSchema,
  respond: async (actions: NodeActions, { params: { id } }) => actions.forward(id, DRAIN_CALL),
})

const undoDrain = operation({
  id: 'undoDrain',
  method: 'DELETE',
  path: '/nodes/{id}/drain',
  scope: 'write',
  resource: 'node',
  summary: 'Returns a drained node to service.',
  params,
  response: drainSchema,
  respond: async (actions: NodeActions, { params: { id } }) => actions.forward(id, UNDO_DRAIN_CALL),
})

const rebalanceNode = operation({
  id: 'rebalanceNode',
  method: 'POST',
  path: '/nodes/{id}/rebalance',
  scope: 'write',
  resource: 'node',
  summary:
    'Rebalances a node that has more tunnels than the cluster average. The excess tunnels ' +
    'reconnect to other nodes.',
  params,
  response: rebalanceSchema,
  respond: async (actions: NodeActions, { params: { id } }) => actions.forward(id, REBALANCE_CALL),
})

export const nodeActions = definePrimaryFeature({
  operations: [drainNode, undoDrain, rebalanceNode],
  build: (node, primary) => new NodeActions(node, primary),
})
