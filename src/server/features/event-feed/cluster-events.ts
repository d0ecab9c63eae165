import type { ClusterTable, ClusterTableWatcher } from '../../../cluster/cluster-table.ts'
import { getReportedStatus, type ClusterNode } from '../../../cluster/node.ts'
import { asRouteKey, type RouteKey } from '../../../cluster/route-key.ts'
import type { Calls } from '../../rpc/call.ts'
import type { NodeOrder } from '../../rpc/node-order.ts'
import { listHandler, readList, defineListCall } from '../../rpc/peer-pages.ts'
import { deriveEventId, type EventBus } from '../../events/event-bus.ts'
import type { NewEvent, PikoEvent } from '../../events/event.ts'
import { toRouteKey, splitRouteKey } from '../../tenants/route-key.ts'
import { ClusterChanges, type Report, type Subject, type SubjectState } from './cluster-changes.ts'

/** How often to check pending changes that have not become events yet. */
const TICK_MS = 500

export interface ClusterEventsOptions {
  readonly table: ClusterTable
  readonly bus: EventBus
  readonly calls: Calls
  readonly order: NodeOrder
  readonly isIsolated: () => boolean
  /** Whether there is a peer whose reports `catchUp` has not read yet. */
  readonly isBehind: () => boolean
  /** How long an endpoint must have no upstreams before it is reported as offline. */
  readonly settleMs: number
}

/** Watches the routing table and emits events on the bus as nodes and endpoints come and go. */
export class ClusterEvents implements ClusterTableWatcher {
  readonly handler = listHandler(REPORTS_CALL, () =>
    this.changes.hasBegun ? this.changes.reports() : undefined,
  )
  private readonly options: ClusterEventsOptions
  private readonly changes: ClusterChanges
  /**
   * The IDs of the reports loaded from disk. Reports from a node that kept running override them.
   */
  private savedIds: ReadonlySet<string> = new Set()
  private readonly timer: NodeJS.Timeout

  constructor(options: ClusterEventsOptions) {
    this.options = options
    const { table, bus, order, isIsolated, settleMs } = options
    this.changes = new ClusterChanges({
      settleMs,
      rank: () => (isIsolated() ? undefined : order.rank),
      isBehind: options.isBehind,
      report: ({ kind, name, type, last }) => {
        const id = last === '' ? {} : { id: deriveEventId(type, kind, name, last) }
        return bus.emit({ type, ...toEventSubject({ kind, name }), ...id }).id
      },
    })
    this.timer = setInterval(() => this.changes.tick(performance.now()), TICK_MS).unref()
    table.watch(this)
    bus.subscribe((event) => {
      const report = event.nodeId === bus.nodeId ? undefined : toReport(event)
      if (report !== undefined) this.changes.recordPeerReport(report, performance.now())
    })
  }

  /**
   * Starts reporting once this node has fetched its peers' reports. Falls back to `saved` if the
   * peers have none.
   */
  async begin(saved: readonly Report[]): Promise<void> {
    const { table, order, calls } = this.options
    const reports = await fetchPeerReports({
      calls,
      peers: () => order.peers(),
      hasOthers: () => table.activeNodeCount > 1,
      isOldest: () => order.rank === 0,
    })
    const isFirst = reports?.length === 0
    if (isFirst) this.savedIds = new Set(saved.map(({ id }) => id))
    this.changes.begin(isFirst ? saved : reports, performance.now())
  }

  /** Fetches a peer's endpoint reports that this node did not have when it started. */
  async catchUp(nodeId: string): Promise<void> {
    const reports = (await readList(this.options.calls, nodeId, REPORTS_CALL)) ?? []
    const endpointReports = (reports as readonly Report[]).filter(({ kind }) => kind === 'endpoint')
    this.changes.mergeReports(endpointReports, performance.now(), this.savedIds)
  }

  /** Returns the reports of the online endpoints, or undefined before `begin`. */
  getOnlineReports(): Report[] | undefined {
    if (!this.changes.hasBegun) return undefined
    return [...this.changes.reports()].filter(({ type }) => type === 'endpoint.online')
  }

  close(): void {
    clearInterval(this.timer)
  }

  nodeChanged(node: ClusterNode): void {
    const state = getNodeState(node)
    if (state !== undefined) this.setState({ kind: 'node', name: node.id }, state)
  }

  nodeForgotten(id: string): void {
    this.changes.forget({ kind: 'node', name: id })
  }

  endpointChanged(routeKey: RouteKey, isServed: boolean): void {
    this.setState({ kind: 'endpoint', name: routeKey }, isServed ? 'online' : 'offline')
  }

  private setState(subject: Subject, state: SubjectState): void {
    this.changes.setState(subject, state, performance.now())
  }
}

/** Returns a node's state, or undefined if it has not opened its ports yet. */
function getNodeState(node: ClusterNode): SubjectState | undefined {
  const { isLeaving, proxyAddress } = node
  const status = getReportedStatus(node)
  if (status !== 'reachable') return status
  if (isLeaving) return 'draining'
  return proxyAddress === '' ? undefined : 'up'
}

function toEventSubject({ kind, name }: Subject): Pick<NewEvent, 'subject' | 'tenantId'> {
  if (kind === 'node') return { subject: name }
  const { tenantId, endpointId } = splitRouteKey(asRouteKey(name))
  return { subject: endpointId, tenantId }
}

/**
 * The inverse of `toEventSubject`. Returns undefined for events that are not node or endpoint
 * reports.
 */
function toReport({ type, id, subject, tenantId }: PikoEvent): Report | undefined {
  if (type === 'node.uninformed') return undefined
  if (type.startsWith('node.')) return { kind: 'node', name: subject, type, id }
  if (!type.startsWith('endpoint.')) return undefined
  return { kind: 'endpoint', name: toRouteKey(tenantId, subject), type, id }
}

/**
 * RPC that fetches the last report for each subject. A node that is still starting returns no list.
 */
export const REPORTS_CALL = defineListCall('event-reports')

const RETRY_MS = 500

/** How long a starting node keeps asking its peers before it proceeds without their reports. */
const FETCH_TIMEOUT_MS = 10_000

interface FetchReportsOptions {
  readonly calls: Calls
  /** Returns the IDs of the live peers that accept RPCs, oldest first. */
  readonly peers: () => readonly string[]
  /** Whether any other node is alive. */
  readonly hasOthers: () => boolean
  /** Whether this node is the oldest. */
  readonly isOldest: () => boolean
}

/**
 * Fetches the peers' reports for a starting node, which would otherwise report every endpoint
 * again:
 *
 *     no peers, or all are starting and this node is the oldest    []: report everything
 *     a running peer responds                                      that peer's reports
 *     only older releases, or no peer responds                     undefined: report only changes
 */
export async function fetchPeerReports(
  options: FetchReportsOptions,
): Promise<readonly Report[] | undefined> {
  const { calls, peers, hasOthers, isOldest } = options
  for (const deadlineMs = performance.now() + FETCH_TIMEOUT_MS; performance.now() < deadlineMs;) {
    if (!hasOthers()) return []
    let areAllStarting = true
    for (const nodeId of peers()) {
      const reports = await readList(calls, nodeId, REPORTS_CALL).catch(() => null)
      if (reports !== undefined && reports !== null) return reports as readonly Report[]
      areAllStarting &&= reports === undefined
    }
    if (areAllStarting && peers().length > 0 && isOldest()) return []
    await new Promise<void>((resolve) => void setTimeout(resolve, RETRY_MS).unref())
  }
  return undefined
}
