import { toSearchText } from '#std/search-text.ts'
import type { DeletedTenants } from '../../../base/tenants/deleted-tenants.ts'
import type { AgentName, AgentRecord } from '../agent-record.ts'
import { dedupeReports, type DeviceReport } from './device-reports.ts'
import type { AgentFeedEntry } from './local-agents.ts'
import {
  type LastSeen,
  MERGE_WINDOW_MS,
  mergeLastSeen,
  formatLabels,
  getListenerLabels,
  getListenerEndpoint,
  toAgentDirectoryId,
  splitAgentDirectoryId,
} from './last-seen.ts'
import { SEVERAL_MACHINES, summarizeMachines } from './machines.ts'

/** The change feed of one process in the cluster (local-agents.ts). */
export interface AgentFeed {
  readonly nodeId: string
  /**
   * When the process last responded to a poll. Used as the last-seen time of its connected agents.
   */
  readAtMs: number
}

/** The tunnels that an agent has open to one server process. */
interface AgentPresence {
  readonly feed: AgentFeed
  readonly tunnels: number
  readonly lastSeen: LastSeen
  readonly machine: string | undefined
  readonly reports: AgentFeedEntry['reports']
}

export const LISTED_AGENT_STATES = ['online', 'gone', 'pending', 'removed'] as const

export type ListedAgentState = (typeof LISTED_AGENT_STATES)[number]

/** The maximum number of offline, non-enrolled agents kept in the table. */
const OFFLINE_AGENTS_MAX = 20_000

/** The number of rows scanned per event-loop iteration, which takes a few milliseconds. */
const SCAN_BATCH_SIZE = 5_000

/** How many update failures are remembered for each name. */
const KNOWN_FAILURES_MAX = 16

const NO_PRESENCES: readonly AgentPresence[] = []

/** Everything that a node knows about one agent. */
export class AgentRow {
  /** The agent's unique ID in the agent list (see `toAgentDirectoryId`). */
  readonly id: string
  readonly tenantId: string
  readonly isEnrolled: boolean
  enrolledRecord: AgentRecord | undefined
  /** A pending enrollment request for this agent's name, made with a different key pair. */
  candidate: AgentRecord | undefined
  /** One entry per process to which the agent has tunnels. Empty while the agent is offline. */
  presences = NO_PRESENCES
  /** The last known state, from closed tunnels or from the LAST_SEEN record. */
  lastKnown: LastSeen | undefined
  /** The last-seen time stored in the agent's LAST_SEEN record, or 0 if there is no record. */
  savedAtMs = 0
  /** Whether the agent's key pair is connected from several machines at once. */
  isDuplicated = false
  /** Identifies the latest update failures, so that a reconnect does not report them again. */
  knownFailureIds: readonly string[] | undefined
  /**
   * The agent's listeners at the time the row was last indexed. Needed to remove the row from the
   * endpoint index.
   */
  listeners: readonly string[] = []
  /** The text that searches match against. `labelText` has only the labels and the update group. */
  searchText = ''
  labelText = ''

  constructor(id: string) {
    const { tenantId, isEnrolled } = splitAgentDirectoryId(id)
    this.id = id
    this.tenantId = tenantId
    this.isEnrolled = isEnrolled
  }

  /**
   * The agent record to display. A pending enrollment request for the same name is shown only while
   * the enrolled agent is offline.
   */
  get record(): AgentRecord | undefined {
    const { enrolledRecord, candidate } = this
    return this.presences.length > 0 ? (enrolledRecord ?? candidate) : (candidate ?? enrolledRecord)
  }

  /**
   * Whether the agent appears in the list. An enrolled agent appears only while its record exists.
   * Tunnels alone are not enough, since they may be reported before the record arrives or after the
   * record is deleted.
   */
  get isListed(): boolean {
    return !this.isEnrolled || this.record !== undefined
  }

  /** False for an agent that was revoked, or has not been approved. */
  get mayConnect(): boolean {
    return !this.isEnrolled || this.enrolledRecord?.state === 'approved'
  }

  get state(): ListedAgentState {
    const { state = 'approved' } = this.record ?? {}
    if (state !== 'approved') return state
    return this.presences.length > 0 ? 'online' : 'gone'
  }

  /**
   * The merged state of the open tunnels, or `lastKnown` if there are none. Undefined if the agent
   * has never connected.
   */
  get lastSeen(): LastSeen | undefined {
    let mergedLastSeen: LastSeen | undefined
    for (const { lastSeen } of this.presences)
      mergedLastSeen = mergeLastSeen(mergedLastSeen, lastSeen, Infinity)
    return mergedLastSeen ?? this.lastKnown
  }

  /** The distinct reports of the connected machines with this name, or else the last known one. */
  get reports(): readonly DeviceReport[] {
    if (this.presences.length === 0) return toReports(this.lastKnown)
    return dedupeReports(
      this.presences.flatMap(({ reports, lastSeen }) => reports ?? toReports(lastSeen)),
    )
  }

  /**
   * Returns the labels of the join key and of the given listeners, formatted as `region=eu`. The
   * join key's labels take precedence.
   */
  getLabels(listeners: readonly string[]): string[] {
    const assignedLabels = this.record?.labels ?? {}
    const labels = new Set(formatLabels(assignedLabels))
    for (const listener of listeners) {
      for (const label of getListenerLabels(listener)) {
        const isOverriddenByAssignedLabel = Object.hasOwn(
          assignedLabels,
          label.slice(0, label.indexOf('=')),
        )
        if (!isOverriddenByAssignedLabel) labels.add(label)
      }
    }
    return [...labels]
  }

  /** Updates the agent's last known state. Ignores state from before the agent's enrollment. */
  mergeLastKnown(lastSeen: LastSeen): void {
    if (lastSeen.atMs < (this.record?.enrolledAtMs ?? 0)) return
    this.lastKnown = mergeLastSeen(this.lastKnown, lastSeen, MERGE_WINDOW_MS)
  }

  /** The lowercase labels that a search cannot recognize as one word. */
  get multiWordLabels(): string[] {
    return this.labelText.match(/^.*[^\S\n].*$/gm) ?? []
  }

  /** Recomputes `listeners`, `searchText` and `labelText`. */
  updateSearchText(): void {
    const {
      version = '',
      platform = '',
      address = '',
      listeners = [],
      update,
    } = this.lastSeen ?? {}
    const { name } = splitAgentDirectoryId(this.id)
    const searchableValues = [name, this.tenantId, this.state, version, platform, address]
    if (this.isDuplicated) searchableValues.push('duplicated')
    if (this.reports.some(getFailureId) && this.mayConnect) searchableValues.push('update-failed')
    this.listeners = listeners
    const labels = this.getLabels(listeners)
    if (update !== undefined) labels.push(`update-group=${update.group}`)
    this.labelText = toSearchText(labels)
    this.searchText = toSearchText([
      ...searchableValues,
      ...listeners.map(getListenerEndpoint),
      ...labels,
    ])
  }
}

/**
 * An in-memory table of all agents in the cluster, kept on every node. Each row has two sources:
 *
 *     the feeds of all processes ───▶ presences, lastKnown ─┐
 *     records: agent, last-seen ────▶ record, lastKnown ────┴─▶ AgentRow
 *
 * An enrolled agent is kept as long as its record exists. An agent with an ordinary token has no
 * record: it is kept for a limited time after its last tunnel closes, and is lost if all nodes
 * stop.
 */
export class AgentTable {
  readonly byEndpoint = new RowIndex()
  readonly byMultiWordLabel = new RowIndex()
  /**
   * Enrolled agents that have tunnels from several machines, and so may have been cloned. The
   * DuplicateDetector checks each of them.
   */
  readonly suspectedClones = new Set<AgentRow>()
  /** Called when an agent reports a new update failure. */
  onUpdateFailure: (row: AgentRow, report: DeviceReport) => void = () => {}
  private readonly retentionMs: number
  private readonly rows = new Map<string, AgentRow>()
  /** The offline, non-enrolled agents, in the order in which they went offline. */
  private readonly offlineRows = new Set<AgentRow>()

  /** `retentionMs` is how long a non-enrolled agent stays listed after going offline. */
  constructor(retentionMs: number) {
    this.retentionMs = retentionMs
  }

  get size(): number {
    return this.rows.size
  }

  get(id: string): AgentRow | undefined {
    const row = this.rows.get(id)
    return row?.isListed === true ? row : undefined
  }

  /**
   * Yields all listed rows in batches, yielding to the event loop in between so that requests are
   * not blocked.
   */
  async *scanBatches(): AsyncGenerator<readonly AgentRow[]> {
    let batch: AgentRow[] = []
    for (const row of this.rows.values()) {
      if (!row.isListed || batch.push(row) < SCAN_BATCH_SIZE) continue
      yield batch
      batch = []
      await new Promise(setImmediate)
    }
    yield batch
  }

  /**
   * Updates the row of an enrolled agent after its agent record or last-seen record has changed.
   */
  updateFromRecords(
    name: AgentName,
    record: AgentRecord | undefined,
    savedLastSeen: LastSeen | undefined,
    candidate?: AgentRecord,
  ): void {
    const row = this.getOrCreateRow(toAgentDirectoryId({ ...name, isEnrolled: true }))
    // Skip the update if nothing has changed. At startup, the agent record and the last-seen record
    // are both loaded before the first change notification, so the second notification is
    // redundant.
    const areRecordsUnchanged = row.enrolledRecord === record && row.candidate === candidate
    if (record !== undefined && areRecordsUnchanged && row.savedAtMs === savedLastSeen?.atMs) return
    if (row.lastSeen === undefined)
      row.knownFailureIds =
        savedLastSeen?.update?.failure && toReports(savedLastSeen).map(getFailureId)
    row.enrolledRecord = record
    row.candidate = candidate
    row.savedAtMs = savedLastSeen?.atMs ?? 0
    if ((row.lastKnown?.atMs ?? 0) < (row.record?.enrolledAtMs ?? 0)) row.lastKnown = undefined
    if (savedLastSeen !== undefined) row.mergeLastKnown(savedLastSeen)
    this.reindex(row)
  }

  /** Applies one entry from a process's change feed to the table. */
  applyChange(feed: AgentFeed, change: Omit<AgentFeedEntry, 'serial'>): void {
    const { id, tunnels, sighting: lastSeen, machine, reports } = change
    const row = this.getOrCreateRow(id)
    const otherPresences = row.presences.filter((presence) => presence.feed !== feed)
    // Use `concat` to save memory: it allocates the exact length, whereas a spread leaves spare
    // capacity in every row.
    row.presences =
      tunnels > 0
        ? otherPresences.concat({ feed, tunnels, lastSeen, machine, reports })
        : otherPresences
    if (tunnels === 0) row.mergeLastKnown(lastSeen)
    if (summarizeMachines(row.presences.map((presence) => presence.machine)) === SEVERAL_MACHINES) {
      this.suspectedClones.add(row)
    } else if (this.suspectedClones.delete(row)) row.isDuplicated = false
    this.reindex(row)
    if (lastSeen.update !== undefined) this.reportNewFailures(row)
  }

  private reportNewFailures(row: AgentRow): void {
    for (const report of row.reports.filter(getFailureId).slice(0, KNOWN_FAILURES_MAX)) {
      const { knownFailureIds = [] } = row
      if (knownFailureIds.includes(getFailureId(report))) continue
      row.knownFailureIds = [getFailureId(report), ...knownFailureIds].slice(0, KNOWN_FAILURES_MAX)
      this.onUpdateFailure(row, report)
    }
  }

  markDuplicated(row: AgentRow, isDuplicated: boolean): void {
    if (row.isDuplicated === isDuplicated || !this.suspectedClones.has(row)) return
    row.isDuplicated = isDuplicated
    this.reindex(row)
  }

  /**
   * Marks all of a feed's tunnels as closed, because its process has exited or its node is
   * unreachable.
   */
  closeFeed(feed: AgentFeed): void {
    for (const { id, presences } of this.rows.values()) {
      const lastSeen = presences.find((presence) => presence.feed === feed)?.lastSeen
      if (lastSeen === undefined) continue
      this.applyChange(feed, { id, tunnels: 0, sighting: { ...lastSeen, atMs: feed.readAtMs } })
    }
  }

  /**
   * Evicts non-enrolled agents that have been offline for longer than `retentionMs`, or whose
   * tenant's ID has been reused since.
   */
  evictExpired(nowMs: number, deletedTenants: DeletedTenants): void {
    for (const row of this.offlineRows) {
      const oldestMs = Math.max(
        nowMs - this.retentionMs,
        deletedTenants.getReusedAtMs(row.tenantId),
      )
      if ((row.lastKnown?.atMs ?? 0) < oldestMs) this.drop(row)
    }
  }

  private getOrCreateRow(id: string): AgentRow {
    const row = this.rows.get(id) ?? new AgentRow(id)
    this.rows.set(id, row)
    return row
  }

  /** Updates the indexes after a row has changed, and drops the row if it is no longer needed. */
  private reindex(row: AgentRow): void {
    this.unindex(row)
    row.updateSearchText()
    for (const listener of row.listeners) this.byEndpoint.add(getListenerEndpoint(listener), row)
    for (const label of row.multiWordLabels) this.byMultiWordLabel.add(label, row)
    this.offlineRows.delete(row)
    if (row.record !== undefined || row.presences.length > 0) return
    if (row.isEnrolled) return this.drop(row)
    this.offlineRows.add(row)
    if (this.offlineRows.size > OFFLINE_AGENTS_MAX)
      this.drop(this.offlineRows.values().next().value as AgentRow)
  }

  private unindex(row: AgentRow): void {
    for (const listener of row.listeners) this.byEndpoint.delete(getListenerEndpoint(listener), row)
    for (const label of row.multiWordLabels) this.byMultiWordLabel.delete(label, row)
  }

  private drop(row: AgentRow): void {
    this.unindex(row)
    this.offlineRows.delete(row)
    this.rows.delete(row.id)
  }
}

function toReports(lastSeen: LastSeen | undefined): DeviceReport[] {
  return lastSeen?.update ? [{ version: lastSeen.version, update: lastSeen.update }] : []
}

/** Returns an empty string if the report has no failure. */
function getFailureId({ update: { failure } }: DeviceReport): string {
  return failure ? [failure.version, failure.attempt, failure.reason].join('\n') : ''
}

/** Indexes agents by a string. Most keys have a single agent, which is stored without a Set. */
class RowIndex {
  private readonly rows = new Map<string, AgentRow | Set<AgentRow>>()

  get(key: string): Iterable<AgentRow> {
    const existingRows = this.rows.get(key)
    if (existingRows === undefined) return []
    return existingRows instanceof Set ? existingRows : [existingRows]
  }

  add(key: string, row: AgentRow): void {
    const existingRows = this.rows.get(key) ?? row
    if (existingRows instanceof Set) existingRows.add(row)
    else this.rows.set(key, existingRows === row ? row : new Set([existingRows, row]))
  }

  delete(key: string, row: AgentRow): void {
    const existingRows = this.rows.get(key)
    const wasLastRow =
      existingRows instanceof Set
        ? existingRows.delete(row) && existingRows.size === 0
        : existingRows === row
    if (wasLastRow) this.rows.delete(key)
  }
}
