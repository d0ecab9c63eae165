import type { ClusterTable } from '../../../cluster/cluster-table.ts'
import type { DrainDocument, RebalanceDocument } from './node-operations.ts'
import type { ApiError } from '../../admin/api/operation.ts'
import { ask, type PresenceCalls } from '../../calls/gather.ts'

/** The names of the calls by which nodes act on each other (server/node/node-drain.ts). */
export const NODE_CALLS = {
  drain: 'drain-node',
  undo: 'undo-drain',
  rebalance: 'rebalance-node',
} as const

type Outcome<Document> = Promise<Document | ApiError | undefined>

/** Hands what operators ask of a node to that node. */
export class NodeActions {
  private readonly table: ClusterTable
  private readonly calls: PresenceCalls

  constructor(table: ClusterTable, calls: PresenceCalls) {
    this.table = table
    this.calls = calls
  }

  async drain(id: string): Outcome<DrainDocument> {
    return this.ask(id, NODE_CALLS.drain)
  }

  async undoDrain(id: string): Outcome<DrainDocument> {
    return this.ask(id, NODE_CALLS.undo)
  }

  async rebalance(id: string): Outcome<RebalanceDocument> {
    return this.ask(id, NODE_CALLS.rebalance)
  }

  private async ask<Document>(id: string, name: string): Outcome<Document> {
    const { table, calls } = this
    const node = id === 'local' ? table.localNode : table.node(id)
    return node === undefined ? undefined : ask<Document>(calls, node.id, { name })
  }
}
