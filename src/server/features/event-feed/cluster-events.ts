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

/** How often to check whether a pending state change is due to be emitted as an event. */
const TICK_MS = 500

export interface ClusterEventsOptions {
  readonly table: ClusterTable
  readonly bus: EventBus
  readonly calls: Calls
  readonly order: NodeOrder
  readonly isIsolated: () => boolean
  /** Whether this node has yet to sync the last events from some peer. */
  readonly isBehind: () => boolean
  /**
   * The debounce period: how long an endpoint must have no upstreams before `endpoint.offline` is
   * emitted.
   */
  readonly settleMs: number
}

/** Watches the routing table and emits an event whenever a node or an endpoint changes state. */
export class ClusterEvents implements ClusterTableWatcher {
  readonly handler = listHandler(REPORTS_CALL, () =>
    this.changes.hasBegun ? this.changes.reports() : undefined,
  )
  private readonly options: ClusterEventsOptions
  private readonly changes: ClusterChanges
  /**
   * The IDs of the events loaded from disk. They may be stale, so events from a running peer take
   * precedence.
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
   * Fetches the last event of each node and endpoint from the peers, then starts emitting events.
   * Uses the events saved on disk if the peers have none.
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

  /**
   * Syncs the last event of each endpoint from a peer, to fill in what this node missed at startup.
   */
  async catchUp(nodeId: string): Promise<void> {
    const reports = (await readList(this.options.calls, nodeId, REPORTS_CALL)) ?? []
    const endpointReports = (reports as readonly Report[]).filter(({ kind }) => kind === 'endpoint')
    this.changes.mergeReports(endpointReports, performance.now(), this.savedIds)
  }

  /**
   * Returns the `endpoint.online` event of each online endpoint, or undefined if this node has not
   * started emitting events.
   */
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
 * Converts a node or endpoint state change event to a LastEvent. Returns undefined for other
 * events.
 */
function toReport({ type, id, subject, tenantId }: PikoEvent): Report | undefined {
  if (type === 'node.uninformed') return undefined
  if (type.startsWith('node.')) return { kind: 'node', name: subject, type, id }
  if (!type.startsWith('endpoint.')) return undefined
  return { kind: 'endpoint', name: toRouteKey(tenantId, subject), type, id }
}

/**
 * RPC that fetches the last event of each node and endpoint. A node that is still starting returns
 * no list.
 */
export const REPORTS_CALL = defineListCall('event-reports')

const RETRY_MS = 500

/**
 * How long a starting node retries fetching the last events from its peers before it proceeds
 * without them.
 */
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
 * Fetches the last event of each node and endpoint from a peer. Without these, a starting node
 * would emit duplicate events for every endpoint.
 *
 *     situation                                        result
 *     no peers, or all starting and this node oldest   []: emit events for the current state
 *     a running peer responds                          that peer's last events
 *     only older releases, or no peer responds         undefined: emit only for future changes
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
