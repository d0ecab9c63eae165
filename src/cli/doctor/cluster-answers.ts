import type { NodeReport, NodeView } from '#server/admin/status-source.ts'
import { isLoopback, parseHostPort } from '#std/host-port.ts'
import type { AdminConfig, StatusTarget } from '../api/settings.ts'
import { fetchStatus } from '../api/admin-client.ts'
import type { ClusterNodeStatus } from '../api/status-documents.ts'
import { CheckError, CheckList, type Check } from './check.ts'

/** One node's response to the doctor: its diagnostic report and its view of the other nodes. */
export interface NodeResponse {
  readonly id: string
  /** The status of each cluster node as seen by this node, by node id. */
  readonly nodeStatuses: ReadonlyMap<string, string>
  /** The node's diagnostic report. Undefined if the node's version does not provide one. */
  readonly report: ReportWithClockOffset | undefined
}

/** A node's report plus `aheadMs`: how far the node's clock is ahead of this machine's clock. */
export type ReportWithClockOffset = NodeReport & { readonly aheadMs: number }

/**
 * Queries the configured node, then queries each active peer through that node. `checks` records
 * which nodes responded.
 */
export async function queryCluster(
  target: AdminConfig,
): Promise<{ checks: readonly Check[]; answers: readonly NodeResponse[] }> {
  const responses: NodeResponse[] = []
  const runQuery = async (query: () => Promise<NodeResponse>): Promise<readonly Check[]> => {
    const checkList = new CheckList()
    await checkList.run('admin', async () => {
      const response = await query()
      responses.push(response)
      return `${response.id} responds`
    })
    return checkList.checks
  }
  const entryChecks = await runQuery(async () => queryNode({ ...target, forward: '' }))
  const [localResponse] = responses
  if (localResponse === undefined) return { checks: entryChecks, answers: responses }
  const peers = [...localResponse.nodeStatuses].filter(
    ([id, status]) => id !== localResponse.id && status === 'active',
  )
  const peerChecks = await Promise.all(
    peers.map(async ([id]) => runQuery(async () => queryPeer(target, id))),
  )
  return {
    checks: [...entryChecks, ...peerChecks.flat()],
    // Sort by node id rather than by response order.
    answers: responses.toSorted((a, b) => (a.id < b.id ? -1 : 1)),
  }
}

/**
 * Queries a peer through the node that the doctor connects to. An admin port bound to loopback (the
 * `piko init` default) cannot be reached this way, so the query for such a peer falls back to the
 * gossip port.
 */
async function queryPeer(target: AdminConfig, id: string): Promise<NodeResponse> {
  try {
    const response = await queryNode({ ...target, forward: id })
    if (response.id !== id) throw wrongNodeError(id, response.id)
    return response
  } catch (error) {
    const response = await queryLoopbackPeer({ ...target, forward: '' }, id)
    if (response === undefined) throw error
    return response
  }
}

/**
 * Queries a peer whose admin port is bound to loopback. Returns undefined if the port is not on
 * loopback, or if the entry node has no report from the peer.
 */
async function queryLoopbackPeer(
  entryNode: StatusTarget,
  id: string,
): Promise<NodeResponse | undefined> {
  const [operation, name] = [`the status of ${id}`, encodeURIComponent(id)]
  const node = (await fetchStatus(entryNode, {
    operation,
    path: `cluster/nodes/${name}`,
  })) as ClusterNodeStatus
  if (!isLoopback(parseHostPort(node.admin_addr)?.host ?? '')) return undefined
  const sentMs = Date.now()
  const view = await fetchStatus(entryNode, { operation, path: `node/${name}`, isOptional: true })
  if (view === undefined) return undefined
  const { nodes, report } = view as NodeView
  return { id, nodeStatuses: toStatusMap(nodes), report: withClockOffset(report, sentMs) }
}

async function queryNode(target: StatusTarget): Promise<NodeResponse> {
  const operation = target.forward === '' ? 'the status' : `the status of ${target.forward}`
  const localNode = await fetchStatus(target, { operation, path: 'cluster/nodes/local' })
  const nodes = await fetchStatus(target, { operation, path: 'cluster/nodes' })
  const sentMs = Date.now()
  const report = await fetchStatus(target, { operation, path: 'node', isOptional: true })
  return {
    id: (localNode as ClusterNodeStatus).id,
    nodeStatuses: toStatusMap(nodes),
    report: report === undefined ? undefined : withClockOffset(report as NodeReport, sentMs),
  }
}

function toStatusMap(nodes: unknown): ReadonlyMap<string, string> {
  return new Map((nodes as ClusterNodeStatus[]).map(({ id, status }) => [id, status]))
}

/**
 * Adds the clock offset to a report that has just arrived, assuming that the node created the
 * report halfway through the round trip.
 */
function withClockOffset(report: NodeReport, sentMs: number): ReportWithClockOffset {
  return { ...report, aheadMs: Date.parse(report.time) - (sentMs + Date.now()) / 2 }
}

/**
 * Builds the error for a response from the wrong node. A Go Piko node can respond in place of
 * another, e.g. when both advertise a loopback address.
 */
function wrongNodeError(expectedId: string, actualId: string): CheckError {
  return new CheckError(
    `node ${actualId} responded at the admin address of ${expectedId}`,
    `set admin.advertise_addr on ${expectedId} to an address that the other nodes can reach`,
  )
}
