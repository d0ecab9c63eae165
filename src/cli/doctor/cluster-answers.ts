import type { NodeReport, NodeView } from '../../server/admin/status-source.ts'
import { isLoopback, parseHostPort } from '../../std/host-port.ts'
import type { AdminConfig, StatusTarget } from '../status/settings.ts'
import { askStatus } from '../status/admin-client.ts'
import type { ClusterNodeStatus } from '../status/status-documents.ts'
import { CheckError, CheckList, type Check } from './check.ts'

/** A node's report about itself and about the others. */
export interface NodeAnswer {
  readonly id: string
  /** The status of each node that it knows, by id. */
  readonly sees: ReadonlyMap<string, string>
  /** Undefined for a node whose version has no report. */
  readonly report: ClockedReport | undefined
}

/** A report, and how far the node's clock is ahead of the clock of this machine. */
export type ClockedReport = NodeReport & { readonly aheadMs: number }

/** Asks a node, and through it every other node that it sees; `checks` says which responded. */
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
    // In the order of their ids, not in that of their responses.
    answers: answers.toSorted((a, b) => (a.id < b.id ? -1 : 1)),
  }
}

/**
 * Asks another node through the first one. An admin port on loopback, as `piko init` sets it, is no
 * fault: if the first node does not reach it, that node asks at the gossip port.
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

/** Undefined if the node's admin port is not on loopback, or if either node is before 0.4.0. */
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

/** For a report that has just arrived: it was made about halfway since the request was sent. */
function clocked(report: NodeReport, sentMs: number): ClockedReport {
  return { ...report, aheadMs: Date.parse(report.time) - (sentMs + Date.now()) / 2 }
}

/** Nodes before 0.4.0 answer for another node, as when both advertise a loopback address. */
function misled(wanted: string, met: string): CheckError {
  return new CheckError(
    `the address of the admin port of ${wanted} leads to ${met}`,
    `set admin.advertise_addr of ${wanted} to an address that the other nodes reach`,
  )
}
