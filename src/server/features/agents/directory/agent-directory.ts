import { hasAnnounced } from '#core/routing-table/node.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import { matchesEndpointPattern } from '#io/auth/tokens/grant.ts'
import { SYSTEM_TIMERS } from '#io/net/loop/timers.ts'
import { describeError } from '#std/errors.ts'
import { isReservedName } from '#std/reserved-name.ts'
import { isLabelTerm, parseSearch } from '#std/search-text.ts'
import { formatTimestamp } from '../../../admin/api/schema.ts'
import { splitRouteKey } from '../../../base/tenants/route-key.ts'
import { defineCall, createCallHandler } from '../../../cluster/rpc/call.ts'
import { gather } from '../../../cluster/rpc/gather.ts'
import { type Page, type SortKey, paginate } from '../../../cluster/rpc/page.ts'
import { recordHandler } from '../../../state/records/record-kind.ts'
import type { Tunnel } from '../../../tunnels/tunnel.ts'
import {
  type EndpointLabels,
  type NodeServices,
  type PrimaryServices,
  defineFeature,
} from '../../feature.ts'
import type { FailedDevice, UpdateReports } from '../../update-reports.ts'
import {
  type AgentRecord,
  getAgentRecord,
  CANDIDATE_RECORD,
  getCandidate,
  getKeyFingerprint,
  getSharedPatterns,
  splitAgentKey,
  watchAgentRecords,
} from '../agent-record.ts'
import {
  type AgentDetailDocument,
  type AgentSearch,
  type AgentLookup,
  type AgentsDocument,
  type AgentVersionsDocument,
  type ListedAgentDocument,
  AGENT_LIST_OPERATIONS,
} from './agent-operations.ts'
import { type AgentRow, AgentTable, type ListedAgentState } from './agent-table.ts'
import { createEndpointLabels } from './agent-labels.ts'
import { DuplicateDetector, MACHINES_CALL } from './duplicate-detector.ts'
import { CHANGES_CALL, FeedReader } from './feed-reader.ts'
import { LocalAgents } from './local-agents.ts'
import { LastSeenSaver } from './last-seen-saver.ts'
import {
  LAST_SEEN,
  getListenerEndpoint,
  splitAgentDirectoryId,
  toAgentDirectoryId,
} from './last-seen.ts'
import { findUnreachableEndpoints, REACHABILITY_CALL } from './service-reachability.ts'
import { countVersions, summarizeUpdates, toFailedDevice } from './update-summary.ts'

/**
 * RPC that fetches the round-trip times (RTTs) of the agents on one page of search results. RTTs
 * change too often to be included in the change feed.
 */
const ROUND_TRIP_TIMES_CALL = defineCall<
  readonly unknown[],
  readonly (readonly [string, number])[]
>({
  name: 'agents.round-trips',
  parse: (ids) => (Array.isArray(ids) ? ids : undefined),
  merge: (results) => results.flat(),
})

/**
 * The interval of the background sync. Each node polls the agent change feeds, and the oldest node
 * also saves the agents' last-seen times.
 */
const SYNC_INTERVAL_MS = 10_000

/**
 * How long an agent search waits for the change feeds. Also limits the time spent saving last-seen
 * times during shutdown.
 */
const READ_TIMEOUT_MS = 3_000

/**
 * The maximum age of the cached labels in the endpoint list, and how long a request waits for them
 * to be refreshed.
 */
const LABELS_AGE_MAX_MS = 1_000
const LABELS_WAIT_MS = 100

/**
 * The maximum size of one node's response to CHANGES_CALL. A page takes a few milliseconds to
 * parse.
 */
const PAGE_BYTES = 256 * 1024

/**
 * The directory of all agents in the cluster. Each node keeps a full copy in its primary process. A
 * search first fetches the latest changes from every node and then reads from memory. Workers only
 * publish the feed of their local tunnels.
 *
 *     each process: LocalAgents ─▶ each node: FeedReader ─▶ AgentTable ─▶ findAgents
 *                   oldest node: LastSeenSaver ─▶ records ──────▲
 *
 * An unresponsive node delays a read by at most READ_TIMEOUT_MS. Its agents keep their last known
 * state, and the response lists the node in `missing_nodes`. Once gossip marks the node as
 * unreachable, its tunnels are treated as closed.
 */
class AgentDirectory implements AgentLookup {
  readonly handlers = [
    createCallHandler(CHANGES_CALL, (cursors) => [
      this.localAgents.read(cursors, PAGE_BYTES / this.node.processCount),
    ]),
    createCallHandler(ROUND_TRIP_TIMES_CALL, (ids) => this.localAgents.getRoundTripTimes(ids)),
    createCallHandler(REACHABILITY_CALL, (ids) => this.localAgents.getReachability(ids)),
    createCallHandler(MACHINES_CALL, (ids) =>
      this.localAgents.getMachineSpans(ids, performance.now()),
    ),
  ]
  readonly recordHandlers = [
    ...watchAgentRecords((key) => this.onRecordChanged(key)),
    recordHandler(CANDIDATE_RECORD, (key) => this.onRecordChanged(key)),
    recordHandler(LAST_SEEN, (key) => this.onRecordChanged(key)),
  ]
  readonly endpointLabels: EndpointLabels
  readonly updateReports: UpdateReports = {
    summarize: async (group) => {
      await this.refreshFromFeeds()
      const summary = await summarizeUpdates(this.agents, group)
      return { ...summary, missingNodes: this.feedReader.missingNodes }
    },
    onFailure: (listener) => void this.failureListeners.push(listener),
  }
  private readonly failureListeners: ((device: FailedDevice) => void)[] = []
  private readonly node: NodeServices
  private readonly primary: PrimaryServices | undefined
  private readonly localAgents = new LocalAgents()
  private readonly agents: AgentTable
  private readonly feedReader: FeedReader
  private readonly lastSeenSaver: LastSeenSaver
  private readonly duplicateDetector: DuplicateDetector
  /** Whether the cluster has any enrolled agents. If not, there are no last-seen times to save. */
  private hasEnrolledAgents = false
  private isRunning = false
  /** Whether the last save failed. Used to log only the first of several consecutive failures. */
  private isSaveFailing = false
  private lastReadAtMs = Number.NEGATIVE_INFINITY

  constructor(node: NodeServices, primary: PrimaryServices | undefined) {
    this.node = node
    this.primary = primary
    this.agents = new AgentTable(node.config.admin.rememberGoneMs)
    this.agents.onUpdateFailure = (row, report) => this.onUpdateFailure(toFailedDevice(row, report))
    this.feedReader = new FeedReader(node.table, node.calls, this.agents)
    this.lastSeenSaver = new LastSeenSaver(this.agents, node.records)
    this.duplicateDetector = new DuplicateDetector(node, this.agents)
    const { table, tenants } = node
    const refresh = async (): Promise<void> => {
      if (performance.now() - this.lastReadAtMs > LABELS_AGE_MAX_MS)
        await this.refreshFromFeeds(LABELS_WAIT_MS)
    }
    this.endpointLabels = createEndpointLabels({ agents: this.agents, table, tenants, refresh })
  }

  tunnelOpened(_tenantId: string, endpointId: string, tunnel: Tunnel): () => void {
    // A share is not a device, so its owner must not be able to raise a rollout problem.
    if (this.node.config.sharing.enabled && isReservedName(endpointId)) tunnel.updates?.ignore()
    return this.localAgents.addTunnel(tunnel)
  }

  async start(): Promise<void> {
    this.isRunning = true
    void this.run()
  }

  /**
   * Saves the last-seen times of the agents that have just disconnected. Every node does this on
   * shutdown, because it may be the last node in the cluster.
   */
  async flush(): Promise<void> {
    if (!this.isRunning) return
    this.isRunning = false
    if (!this.hasEnrolledAgents) return
    const deadlineMs = performance.now() + READ_TIMEOUT_MS
    const saveAll = async (): Promise<void> => {
      await this.refreshFromFeeds(READ_TIMEOUT_MS / 3)
      while ((await this.save(0)) && performance.now() < deadlineMs);
    }
    await Promise.race([saveAll(), SYSTEM_TIMERS.wait(READ_TIMEOUT_MS)])
  }

  async search(search: AgentSearch): Promise<AgentsDocument> {
    await this.refreshFromFeeds()
    const { items, ...result } = await findAgents(this.agents, search)
    return {
      agents: await this.toDocuments(items),
      ...result,
      missing_nodes: this.feedReader.missingNodes,
    }
  }

  async get(ids: readonly string[]): Promise<AgentDetailDocument | undefined> {
    await this.refreshFromFeeds()
    const [result] = await this.toDocuments(ids.flatMap((id) => this.agents.get(id) ?? []))
    return result && { ...result, missing_nodes: this.feedReader.missingNodes }
  }

  async countVersions(tenant: string | undefined): Promise<AgentVersionsDocument> {
    await this.refreshFromFeeds()
    const counts = await countVersions(this.agents, tenant)
    return { ...counts, missing_nodes: this.feedReader.missingNodes }
  }

  /**
   * An agent owns the endpoint of its name, and those that it last served. A pattern such as
   * `site--*` does not reserve its other matches.
   */
  readonly findEnrolledOwner = async (routeKey: RouteKey): Promise<string | undefined> => {
    if (!this.hasEnrolledAgents) return undefined
    await this.refreshFromFeeds(LABELS_WAIT_MS)
    const { endpointId: name, tenantId } = splitRouteKey(routeKey)
    const namesake = this.agents.get(toAgentDirectoryId({ name, tenantId, isEnrolled: true }))
    const owner = [namesake ?? [], ...this.agents.byEndpoint.get(name)]
      .flat()
      .find(
        ({ enrolledRecord: record, tenantId: ownerTenantId }) =>
          record !== undefined &&
          record.state !== 'removed' &&
          this.node.tenants.getNamespace(ownerTenantId) === tenantId &&
          record.listen.some((pattern) => matchesEndpointPattern(pattern, name)),
      )
    return owner && splitAgentDirectoryId(owner.id).name
  }

  private onUpdateFailure(device: FailedDevice | undefined): void {
    if (this.primary?.nodeOrder.coordinatorId !== this.node.nodeId) return
    if (device !== undefined) for (const listener of this.failureListeners) listener(device)
  }

  private onRecordChanged(key: string): void {
    if (this.primary === undefined) return
    const record = getAgentRecord(this.node.records, key)
    const { agent, replaces, presented } = getCandidate(this.node.records, key) ?? {}
    // A re-imaged device's request is stored with the join key of the agent that it would replace.
    const candidate = agent && replaces && presented ? { ...agent, joinKeyId: presented } : agent
    const savedLastSeen = this.node.records.get(LAST_SEEN, key)?.value
    this.hasEnrolledAgents = true
    this.agents.updateFromRecords(splitAgentKey(key), record, savedLastSeen, candidate)
    if (savedLastSeen !== undefined && (record ?? candidate) === undefined)
      this.lastSeenSaver.orphanedKeys.add(key)
    else this.lastSeenSaver.orphanedKeys.delete(key)
  }

  private async run(): Promise<void> {
    const { nodeId } = this.node
    for (;;) {
      await SYSTEM_TIMERS.wait(SYNC_INTERVAL_MS)
      if (!this.isRunning) return
      await this.refreshFromFeeds()
      await this.findDuplicates()
      if (this.hasEnrolledAgents && this.primary?.nodeOrder.coordinatorId === nodeId) {
        await this.save()
      }
    }
  }

  private async findDuplicates(): Promise<void> {
    if (this.agents.suspectedClones.size === 0) return
    const { nodeId, table } = this.node
    const missingIds = new Set(this.feedReader.missingNodes.map(({ id }) => id))
    const nodeIds = Array.from(table.nodes())
      .filter((node) => node.status === 'reachable' && hasAnnounced(node))
      .flatMap(({ id }) => (missingIds.has(id) ? [] : id))
    await this.duplicateDetector.check(nodeIds, this.primary?.nodeOrder.coordinatorId === nodeId)
  }

  private async refreshFromFeeds(waitMs = READ_TIMEOUT_MS): Promise<void> {
    this.lastReadAtMs = performance.now()
    await Promise.race([this.feedReader.read(), SYSTEM_TIMERS.wait(waitMs)])
    this.agents.evictExpired(Date.now(), this.node.tenants.deleted)
  }

  /**
   * Saves one batch of last-seen times and returns whether more are due. A failed batch is retried
   * in the next sync. Does nothing until the node has synced the cluster's records, to avoid
   * overwriting newer records.
   */
  private async save(offlineDelayMs?: number): Promise<boolean> {
    if (this.primary?.isUnsynced() !== false) return false
    try {
      const hasMore = await this.lastSeenSaver.save(Date.now(), offlineDelayMs)
      this.isSaveFailing = false
      return hasMore
    } catch (error) {
      const logFields = { reason: describeError(error) }
      if (!this.isSaveFailing)
        this.node.logger.warn('failed to save the last-seen times of agents; retrying', logFields)
      this.isSaveFailing = true
      return false
    }
  }

  private async toDocuments(rows: readonly AgentRow[]): Promise<ListedAgentDocument[]> {
    const missingIds = new Set(this.feedReader.missingNodes.map(({ id }) => id))
    const nodeIds = getNodeIds(rows).filter((id) => !missingIds.has(id))
    const ids = rows.filter(({ presences }) => presences.length > 0).map(({ id }) => id)
    const [{ results }, reachability] = await Promise.all([
      gather(this.node.calls, nodeIds, ROUND_TRIP_TIMES_CALL, ids),
      gather(this.node.calls, nodeIds, REACHABILITY_CALL, ids),
    ])
    const unreachableById = findUnreachableEndpoints(reachability.results.flat())
    // Sort by descending RTT. The Map keeps the last entry per agent, which is then the lowest RTT.
    const rttsById = new Map(results.flat().sort(([, a], [, b]) => b - a))
    return rows.map((row) =>
      this.toDocument(row, rttsById.get(row.id), unreachableById.get(row.id)),
    )
  }

  private toDocument(
    row: AgentRow,
    rttMs: number | undefined,
    unreachable: ReadonlySet<string> | undefined,
  ): ListedAgentDocument {
    const { tenantId, record, presences, lastKnown } = row
    const { platform = '', address = '', listeners = [] } = row.lastSeen ?? {}
    // Of the machines that share a name, one whose update failed must not be hidden.
    const failedReport = row.reports.find((report) => report.update.failure !== undefined)
    const { version = '', update } = failedReport ?? row.lastSeen ?? {}
    const pendingApproval = record?.state === 'pending' ? record.waiting : undefined
    const replaced = record === row.candidate ? row.enrolledRecord : undefined
    const labels = row.getLabels(listeners)
    const lastSeenAtMs = Math.max(
      lastKnown?.atMs ?? 0,
      ...presences.map(({ feed }) => feed.readAtMs),
    )
    return {
      name: splitAgentDirectoryId(row.id).name,
      tenant_id: tenantId,
      state: row.state,
      enrollment: record && {
        enrolled_at: formatTimestamp(record.enrolledAtMs),
        join_key_id: record.joinKeyId,
        listen: record.listen,
        shared: getSharedPatterns(record),
        labels: record.labels,
        key_fingerprint: getKeyFingerprint(record.publicKey),
        cause: record.state === 'pending' ? (pendingApproval?.cause ?? 'new') : undefined,
        replaces: replaced && {
          key_fingerprint: getKeyFingerprint(replaced.publicKey),
          join_key_id: replaced.joinKeyId,
        },
        contested: pendingApproval?.contested,
      },
      duplicated: row.isDuplicated,
      last_seen: lastSeenAtMs === 0 ? undefined : formatTimestamp(lastSeenAtMs),
      version,
      ...(update && { update }),
      platform: pendingApproval?.platform ?? platform,
      address: pendingApproval?.address ?? address,
      labels: Object.fromEntries(
        labels.map((label) => label.split(/=(.*)/s, 2) as [string, string]),
      ),
      rtt_ms: rttMs === undefined ? undefined : Math.round(rttMs * 10) / 10,
      endpoints: [...new Set(listeners.map(getListenerEndpoint))],
      ...(unreachable && { unreachable_endpoints: [...unreachable] }),
      endpoint_tenant_id: this.node.tenants.getNamespace(tenantId),
      tunnels: presences.reduce((sum, { tunnels }) => sum + tunnels, 0),
      nodes: getNodeIds([row]),
    }
  }
}

export const agentDirectory = defineFeature({
  operations: AGENT_LIST_OPERATIONS,
  build: (node, primary) => new AgentDirectory(node, primary),
})

function getNodeIds(rows: readonly AgentRow[]): string[] {
  return [
    ...new Set(rows.flatMap(({ presences }) => presences.map(({ feed }) => feed.nodeId))),
  ].sort()
}

interface AgentSearchResult extends Page<AgentRow> {
  readonly total: number
  readonly counts: Readonly<Record<ListedAgentState, number>>
}

/**
 * Returns one page of matching agents and their counts, computed in a single pass over the table.
 */
export async function findAgents(
  agents: AgentTable,
  search: AgentSearch,
): Promise<AgentSearchResult> {
  const { q: searchQuery = '', tenant, state, sort, limit, cursor } = search
  const isInTenant = ({ tenantId }: AgentRow): boolean =>
    tenant === undefined || tenantId === tenant
  const matchers = parseSearch(searchQuery, (label) => {
    for (const row of agents.byMultiWordLabel.get(label)) if (isInTenant(row)) return true
    return false
  }).map(createMatcher)
  const getKey = (row: AgentRow): SortKey => [SORT_DIRECTIONS[sort] * getLastSeenRank(row), row.id]
  const counts = { online: 0, gone: 0, pending: 0, removed: 0 }
  let total = 0
  let topRows: readonly AgentRow[] = []
  for await (const batch of agents.scanBatches()) {
    let matchingRows = tenant === undefined ? batch : batch.filter(isInTenant)
    for (const matches of matchers) matchingRows = matchingRows.filter(matches)
    for (const row of matchingRows) counts[row.state] += 1
    const rowsInState =
      state === 'all' ? matchingRows : matchingRows.filter((row) => row.state === state)
    total += rowsInState.length
    // Keep one extra row to detect whether there is a next page.
    topRows = paginate(topRows.concat(rowsInState), { getKey, limit: limit + 1, cursor }).items
  }
  return { ...paginate(topRows, { getKey, limit }), total, counts }
}

/** IDs and fingerprints match only as a whole, because any short term may occur in one. */
function createMatcher(term: string): (row: AgentRow) => boolean {
  if (isLabelTerm(term)) return ({ labelText }) => labelText.includes(term)
  const isFingerprint = /^[\da-f]{32}$/.test(term)
  const matchesRecord = (record: AgentRecord | undefined): boolean =>
    record !== undefined &&
    (term === record.joinKeyId || (isFingerprint && term === getKeyFingerprint(record.publicKey)))
  return ({ searchText, enrolledRecord, candidate }) =>
    searchText.includes(term) || matchesRecord(enrolledRecord) || matchesRecord(candidate)
}

const SORT_DIRECTIONS: Record<AgentSearch['sort'], number> = { name: 0, recent: -1, silent: 1 }

/**
 * Returns an agent's last-seen time as a sort key. All online agents tie, so their order is stable.
 */
function getLastSeenRank({ presences, lastKnown }: AgentRow): number {
  return presences.length > 0 ? Number.MAX_SAFE_INTEGER : (lastKnown?.atMs ?? 0)
}
