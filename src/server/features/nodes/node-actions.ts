import { upstreamsToShed } from '../../../cluster/rebalance.ts'
import { noBody, defineCall, handler, type Call } from '../../rpc/call.ts'
import { stayingPeers } from '../../tunnels/rebalancer.ts'
import { type NodeServices, type PrimaryServices, definePrimaryFeature } from '../feature.ts'
import { unknownNode } from './cluster-operations.ts'
import { operation, type ApiError } from '../../admin/api/operation.ts'
import { flag, integer, object, text, type ValueOf } from '../../admin/api/schema.ts'

const drain = object('Drain', 'Whether a node is taken out of traffic.', {
  id: text('The node.'),
  draining: flag('It is not ready, takes no new tunnels, and its tunnels move to other nodes.'),
  tunnels: integer('Tunnels that are still connected to it.'),
})

const rebalance = object('Rebalance', 'Tunnels move to nodes with fewer of them.', {
  id: text('The node.'),
  moving: integer('Tunnels that were asked to move: those above the average.'),
})

export type DrainDocument = ValueOf<typeof drain>
export type RebalanceDocument = ValueOf<typeof rebalance>

const ACTION = { parse: noBody, needsSecret: true, merge: 'primary' } as const
const DRAIN_CALL = defineCall<null, DrainDocument>({ name: 'drain-node', ...ACTION })
const UNDO_CALL = defineCall<null, DrainDocument>({ name: 'undo-drain', ...ACTION })
const REBALANCE_CALL = defineCall<null, RebalanceDocument>({ name: 'rebalance-node', ...ACTION })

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
class NodeActions {
  readonly handlers = [
    handler(DRAIN_CALL, () => this.unlessStopping().drain()),
    handler(UNDO_CALL, () => this.unlessStopping().undo()),
    handler(REBALANCE_CALL, () => this.unlessStopping().rebalance()),
  ]
  private readonly node: NodeServices
  private readonly primary: PrimaryServices
  /** Set while the node is drained. */
  private undoDrain: (() => void) | undefined
  private isStopping = false

  constructor(node: NodeServices, primary: PrimaryServices) {
    this.node = node
    this.primary = primary
  }

  /** Hands what an operator asks of a node to that node. */
  async ask<Result>(id: string, call: Call<null, Result>): Promise<Result | ApiError> {
    const { table, calls } = this.node
    const node = id === 'local' ? table.localNode : table.node(id)
    return node === undefined ? unknownNode(id) : calls.call(node.id, call, null)
  }

  leave(): void {
    this.isStopping = true
  }

  private unlessStopping(): this {
    if (this.isStopping) throw new Error('the node is stopping')
    return this
  }

  private drain(): DrainDocument {
    const { table, logger } = this.node
    if (stayingPeers(table).length === 0) throw new Error('no other node can take its tunnels')
    if (this.undoDrain !== undefined) return this.state()
    const about = { tunnels: this.primary.tunnels.stayingCount }
    logger.child('upstream').info('draining on request of an operator', about)
    this.undoDrain = this.primary.drain()
    return this.state()
  }

  private undo(): DrainDocument {
    if (this.undoDrain === undefined) return this.state()
    this.node.logger.child('upstream').info('serving again on request of an operator')
    this.undoDrain()
    this.undoDrain = undefined
    return this.state()
  }

  private rebalance(): RebalanceDocument {
    const { nodeId, table } = this.node
    const { tunnels } = this.primary
    const others = stayingPeers(table).map(({ count }) => count)
    const moving = upstreamsToShed(tunnels.stayingCount, others, TO_THE_AVERAGE)
    tunnels.redial({ reason: 'node-has-too-many', count: moving })
    return { id: nodeId, moving }
  }

  private state(): DrainDocument {
    const draining = this.undoDrain !== undefined
    return { id: this.node.nodeId, draining, tunnels: this.primary.tunnels.count }
  }
}

const params = { id: text('The id of a node, or `local` for the one that responds.') }

const drainNode = operation({
  id: 'drainNode',
  method: 'POST',
  path: '/nodes/{id}/drain',
  scope: 'write',
  summary: 'Takes a node out of traffic, before maintenance.',
  description:
    'The node goes on serving clients. It reports that it is not ready, so that load balancers ' +
    'choose other nodes, and its tunnels move to other nodes. No request fails. It lasts until ' +
    'it is undone or the node restarts.',
  params,
  response: drain,
  respond: async (actions: NodeActions, { params: { id } }) => actions.ask(id, DRAIN_CALL),
})

const undoDrain = operation({
  id: 'undoDrain',
  method: 'DELETE',
  path: '/nodes/{id}/drain',
  scope: 'write',
  summary: 'Takes a drained node back into traffic.',
  params,
  response: drain,
  respond: async (actions: NodeActions, { params: { id } }) => actions.ask(id, UNDO_CALL),
})

const rebalanceNode = operation({
  id: 'rebalanceNode',
  method: 'POST',
  path: '/nodes/{id}/rebalance',
  scope: 'write',
  summary: 'Asks the tunnels that a node has above the average to move to other nodes.',
  params,
  response: rebalance,
  respond: async (actions: NodeActions, { params: { id } }) => actions.ask(id, REBALANCE_CALL),
})

export const nodeActions = definePrimaryFeature({
  operations: [drainNode, undoDrain, rebalanceNode],
  build: (node, primary) => new NodeActions(node, primary),
})
