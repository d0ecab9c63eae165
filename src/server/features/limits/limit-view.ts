import type { LimitsDocument, NodeLimitsDocument, UnbannedDocument } from './limit-operations.ts'
import type { ClusterTable } from '../../../cluster/cluster-table.ts'
import { gather, reachableIds, type PresenceCalls } from '../../calls/gather.ts'

const LIMITS_CALL = 'limits'
const UNBAN_CALL = 'unban'

export interface LimitViewOptions {
  readonly table: ClusterTable
  readonly calls: PresenceCalls
  /** The limits of this node. */
  readonly read: () => Omit<NodeLimitsDocument, 'node_id'>
  /** Lifts the bans of an address here; whether there was one. */
  readonly unban: (address: string) => boolean
}

/** What all nodes refuse. */
export class LimitView {
  private readonly options: LimitViewOptions

  constructor(options: LimitViewOptions) {
    this.options = options
    const { calls, table, read, unban } = options
    const nodeId = table.localNode.id
    calls.handle(LIMITS_CALL, () => ({ node_id: nodeId, ...read() }))
    calls.handle(UNBAN_CALL, (address) => (unban(address as string) ? [nodeId] : []), {
      needsSecret: true,
    })
  }

  async all(): Promise<LimitsDocument> {
    const { results, missing } = await this.gather<NodeLimitsDocument>(LIMITS_CALL)
    return { nodes: results, missing_nodes: missing }
  }

  async unban(address: string): Promise<UnbannedDocument> {
    const { results, missing } = await this.gather<readonly string[]>(UNBAN_CALL, address)
    return { address, nodes: results.flat(), missing_nodes: missing }
  }

  private async gather<Result>(name: string, body?: unknown) {
    const { table, calls } = this.options
    return gather<Result>(calls, reachableIds(table), { name, body })
  }
}
