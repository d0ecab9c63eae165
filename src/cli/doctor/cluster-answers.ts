import type { NodeReport, NodeView } from '../../server/admin/status-source.ts'
import { isLoopback, parseHostPort } from '../../std/host-port.ts'
import type { AdminConfig, StatusTarget } from '../status/settings.ts'
import { askStatus } from '../status/admin-client.ts'
import type { ClusterNodeStatus } from '../status/status-documents.ts'
import { CheckError, CheckList, type Check } from './check.ts'

/** A node's report on itself, and its view of the cluster. */
export interface NodeAnswer {
  readonly id: string
  /** The status of each node that this node knows, by id. */
  readonly sees: ReadonlyMap<string, string>
  /** Undefined if the node is too old to provide a report. */
  readonly report: ClockedReport | undefined
}

/** A report plus the node's clock offset: how far it is ahead of this machine's clock. */
export type ClockedReport = NodeReport & { readonly aheadMs: number }

/**
 * Queries one node and, through it, every active node that it knows. `checks` records which nodes
 * responded.
 */
export async function askCluster(
  target: AdminConfig,
): Promise<{ checks: readonly Check[]; answers: readonly NodeAnswer[] }> {
  const answers: NodeAnswer[] = []
  const ask = async (question: () => Promise<NodeAnswer>): Promise<readonly Check[]> => {
    const list = new CheckList()
    await list.run('admin', async () => {
      const answer = await question()
      answers.push(answer)
      return `${answer.id} responds`
    })
    return list.checks
  }
  const first = await ask(async () => askNode({ ...target, forward: '' }))
  const [local] = answers
  if (local === undefined) return { checks: first, answers }
  const others = [...local.sees].filter(([id, status]) => id !== local.id && status === 'active')
  const further = await Promise.all(
    others.map(async ([id]) => ask(async () => askOther(target, id))),
  )
  return {
    checks: [...first, ...further.flat()],
    // Sort by node id rather than by response order.
    answers: answers.toSorted((a, b) => (a.id < b.id ? -1 : 1)),
  }
}

/**
 * Queries another node through the first one. An admin port bound to loopback, as `piko init`
 * configures it, is not an error: if the first node cannot reach it, it uses the gossip port
 * instead.
 */
async function askOther(target: AdminConfig, id: string): Promise<NodeAnswer> {
  try {
    const answer = await askNode({ ...target, forward: id })
    if (answer.id !== id) throw misled(id, answer.id)
    return answer
  } catch (error) {
    const answer = await askBehindLoopback({ ...target, forward: '' }, id)
    if (answer === undefined) throw error
    return answer
  }
}

/**
 * Queries a node whose admin port is bound to loopback. Returns undefined if it is not, or if
 * either node is older than 0.4.0.
 */
async function askBehindLoopback(first: StatusTarget, id: string): Promise<NodeAnswer | undefined> {
  const [what, name] = [`the status of ${id}`, encodeURIComponent(id)]
  const node = (await askStatus(first, {
    what,
    path: `cluster/nodes/${name}`,
  })) as ClusterNodeStatus
  if (!isLoopback(parseHostPort(node.admin_addr)?.host ?? '')) return undefined
  const sentMs = Date.now()
  const view = await askStatus(first, { what, path: `node/${name}`, isNew: true })
  if (view === undefined) return undefined
  const { nodes, report } = view as NodeView
  return { id, sees: statusesOf(nodes), report: clocked(report, sentMs) }
}

async function askNode(target: StatusTarget): Promise<NodeAnswer> {
  const what = target.forward === '' ? 'the status' : `the status of ${target.forward}`
  const local = await askStatus(target, { what, path: 'cluster/nodes/local' })
  const nodes = await askStatus(target, { what, path: 'cluster/nodes' })
  const sentMs = Date.now()
  const report = await askStatus(target, { what, path: 'node', isNew: true })
  return {
    id: (local as ClusterNodeStatus).id,
    sees: statusesOf(nodes),
    report: report === undefined ? undefined : clocked(report as NodeReport, sentMs),
  }
}

function statusesOf(nodes: unknown): ReadonlyMap<string, string> {
  return new Map((nodes as ClusterNodeStatus[]).map(({ id, status }) => [id, status]))
}

/**
 * Adds the clock offset to a report that has just arrived, assuming it was created halfway through
 * the round trip.
 */
function clocked(report: NodeReport, sentMs: number): ClockedReport {
  return { ...report, aheadMs: Date.parse(report.time) - (sentMs + Date.now()) / 2 }
}

/**
 * Builds the error for a response from the wrong node. Before 0.4.0, a node can respond in place of
 * another, e.g. when both advertise a loopback address.
 */
function misled(wanted: string, met: string): CheckError {
  return new CheckError(
    `the admin address of ${wanted} leads to ${met}`,
    `set admin.advertise_addr on ${wanted} to an address that the other nodes can reach`,
  )
}
