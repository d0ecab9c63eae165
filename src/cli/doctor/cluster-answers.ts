import type { NodeReport } from '../../server/admin/status-source.ts'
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
  const ask = async (id: string): Promise<readonly Check[]> => {
    const list = new CheckList()
    await list.run('admin', async () => {
      const answer = await askNode({ ...target, forward: id })
      if (id !== '' && answer.id !== id) throw misled(id, answer.id)
      answers.push(answer)
      return `${answer.id} responds`
    })
    return list.checks
  }
  const first = await ask('')
  const [local] = answers
  if (local === undefined) return { checks: first, answers }
  const others = [...local.sees].filter(([id, status]) => id !== local.id && status === 'active')
  const further = await Promise.all(others.map(async ([id]) => ask(id)))
  return {
    checks: [...first, ...further.flat()],
    // In the order of their ids, not in that of their responses.
    answers: answers.toSorted((a, b) => (a.id < b.id ? -1 : 1)),
  }
}

async function askNode(target: StatusTarget): Promise<NodeAnswer> {
  const what = target.forward === '' ? 'the status' : `the status of ${target.forward}`
  const local = await askStatus(target, { what, path: 'cluster/nodes/local' })
  const nodes = await askStatus(target, { what, path: 'cluster/nodes' })
  const sentMs = Date.now()
  const report = await askStatus(target, { what, path: 'node', isNew: true })
  const middleMs = (sentMs + Date.now()) / 2
  return {
    id: (local as ClusterNodeStatus).id,
    sees: new Map((nodes as ClusterNodeStatus[]).map(({ id, status }) => [id, status])),
    report: report === undefined ? undefined : clocked(report as NodeReport, middleMs),
  }
}

function clocked(report: NodeReport, nowMs: number): ClockedReport {
  return { ...report, aheadMs: Date.parse(report.time) - nowMs }
}

/** For example when both nodes advertise a loopback address. */
function misled(wanted: string, met: string): CheckError {
  return new CheckError(
    `the address of the admin port of ${wanted} leads to ${met}`,
    `set admin.advertise_addr of ${wanted} to an address that the other nodes reach`,
  )
}
