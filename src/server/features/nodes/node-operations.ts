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

/** The result; an error when the node cannot do it; undefined when there is no such node. */
type Outcome<Document> = Promise<Document | ApiError | undefined>

export interface NodeActionSource {
  readonly nodeActions: {
    drain(id: string): Outcome<DrainDocument>
    undoDrain(id: string): Outcome<DrainDocument>
    rebalance(id: string): Outcome<RebalanceDocument>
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
  respond: async ({ nodeActions }: NodeActionSource, { params: { id } }) =>
    (await nodeActions.drain(id)) ?? unknownNode(id),
})

const undoDrain = operation({
  id: 'undoDrain',
  method: 'DELETE',
  path: '/nodes/{id}/drain',
  scope: 'write',
  summary: 'Takes a drained node back into traffic.',
  params,
  response: drain,
  respond: async ({ nodeActions }: NodeActionSource, { params: { id } }) =>
    (await nodeActions.undoDrain(id)) ?? unknownNode(id),
})

const rebalanceNode = operation({
  id: 'rebalanceNode',
  method: 'POST',
  path: '/nodes/{id}/rebalance',
  scope: 'write',
  summary: 'Asks the tunnels that a node has above the average to move to other nodes.',
  params,
  response: rebalance,
  respond: async ({ nodeActions }: NodeActionSource, { params: { id } }) =>
    (await nodeActions.rebalance(id)) ?? unknownNode(id),
})

export const NODE_OPERATIONS = [drainNode, undoDrain, rebalanceNode] as const
