import type { ClusterTable } from '../../../cluster/cluster-table.ts'
import type { ClusterNode, NodeStatus } from '../../../cluster/node.ts'
import { describeError } from '../../../std/errors.ts'
import { VERSION } from '../../../std/version.ts'
import type { ClusterDocument, NodeDocument, NodeReport } from './cluster-operations.ts'
import type { NodeOutcome } from '../../calls/node-calls.ts'
import type { PresenceCalls } from '../../calls/gather.ts'

/** The name of the call by which nodes ask each other for their reports. */
const REPORT_CALL = 'node-report'

export interface ClusterViewOptions {
  readonly table: ClusterTable
  readonly calls: PresenceCalls
  /** What this node reports of itself. */
  readonly report: () => Omit<NodeReport, 'sees'>
}

/**
 * The cluster for the API: the table of this node, together with what each node reports of itself.
 */
export class ClusterView {
  private readonly options: ClusterViewOptions

  constructor(options: ClusterViewOptions) {
    this.options = options
    options.calls.handle(REPORT_CALL, () => ({ ...options.report(), ...this.sight() }))
  }

  async nodes(): Promise<NodeDocument[]> {
    const { table, calls } = this.options
    const [own, others] = await Promise.all([
      this.reportOf(table.localNode.id),
      calls.callAll(REPORT_CALL),
    ])
    const outcomes = new Map([own, ...others].map((outcome) => [outcome.nodeId, outcome]))
    return Array.from(table.nodes(), (node) => documentOf(node, outcomes.get(node.id)))
  }

  async node(id: string): Promise<NodeDocument | undefined> {
    const { table } = this.options
    const node = id === 'local' ? table.localNode : table.node(id)
    if (node === undefined) return undefined
    const outcome = node.status === 'reachable' ? await this.reportOf(node.id) : undefined
    return documentOf(node, outcome)
  }

  async summary(): Promise<ClusterDocument> {
    const { table } = this.options
    const nodes = await this.nodes()
    const active = nodes.filter(({ status }) => status === 'active')
    const own = activeIds(this.sight())
    return {
      node_id: table.localNode.id,
      version: VERSION,
      nodes: {
        active: active.length,
        unreachable: nodes.filter(({ status }) => status === 'unreachable').length,
        left: nodes.filter(({ status }) => status === 'left').length,
      },
      agreeing_nodes: active.filter(({ report }) => report && activeIds(report) === own).length,
      endpoints: table.endpointCount,
      tunnels: sum(active, ({ tunnels }) => tunnels),
      requests_in_flight: sum(active, ({ report }) => report?.requests_in_flight ?? 0),
    }
  }

  /** Asks a node, this one as well as another. */
  private async reportOf(nodeId: string): Promise<NodeOutcome> {
    try {
      return { nodeId, result: await this.options.calls.call(nodeId, REPORT_CALL) }
    } catch (error) {
      return { nodeId, error: describeError(error) }
    }
  }

  /** The nodes that this one knows. */
  private sight(): Pick<NodeReport, 'sees'> {
    const { table } = this.options
    const sees = Array.from(table.nodes(), ({ id, status }) => [id, wordOf(status)] as const)
    return { sees: Object.fromEntries(sees) }
  }
}

function documentOf(node: ClusterNode, outcome: NodeOutcome | undefined): NodeDocument {
  const { result, error } = outcome ?? {}
  return {
    id: node.id,
    status: wordOf(node.status),
    proxy_addr: node.proxyAddress,
    admin_addr: node.adminAddress,
    gossip_addr: node.gossipAddress,
    endpoints: node.endpoints.size,
    tunnels: sum(node.endpoints.values(), (count) => count),
    ...(result !== undefined && { report: result as NodeReport }),
    ...(error !== undefined && { error }),
  }
}

/** The API calls a reachable node active, as the status pages do. */
function wordOf(status: NodeStatus): NodeDocument['status'] {
  return status === 'reachable' ? 'active' : status
}

/** The nodes that a node sees as active, in an order that can be compared. */
function activeIds({ sees }: Pick<NodeReport, 'sees'>): string {
  const active = Object.keys(sees).filter((id) => sees[id] === 'active')
  return active.sort().join('\n')
}

function sum<Item>(items: Iterable<Item>, valueOf: (item: Item) => number): number {
  let total = 0
  for (const item of items) total += valueOf(item)
  return total
}
