import type { AgentName, AgentRecord } from '../agent-record.ts'
import type { AgentChange } from './own-agents.ts'
import {
  type LastSeen,
  MERGE_WINDOW_MS,
  mergeLastSeen,
  labelTexts,
  claimedLabels,
  endpointOf,
  listedId,
  splitListedId,
} from './last-seen.ts'
import { SEVERAL_MACHINES, soleMachine } from './machines.ts'

/** The change feed of one process in the cluster (local-agents.ts). */
export interface Feed {
  readonly nodeId: string
  /** When the process last responded. Its agents count as seen at that time. */
  readAtMs: number
}

/** An agent's tunnels to one process. */
interface Presence {
  readonly feed: Feed
  readonly tunnels: number
  readonly lastSeen: LastSeen
  readonly machine: string | undefined
}

export const LISTED_STATES = ['online', 'gone', 'pending', 'removed'] as const

export type ListedState = (typeof LISTED_STATES)[number]

/** The maximum number of disconnected agents with ordinary tokens to remember. */
const GONE_MAX = 20_000

/** The number of rows scanned per event-loop iteration, which takes a few milliseconds. */
const SLICE = 5_000

const NOWHERE: readonly Presence[] = []

/** Everything that a node knows about one agent. */
export class AgentRow {
  /** The agent's `listedId`. */
  readonly id: string
  readonly tenantId: string
  readonly isEnrolled: boolean
  enrolled: AgentRecord | undefined
  /** The record of a different key pair that is requesting this name. */
  candidate: AgentRecord | undefined
  /** One entry per process to which the agent has tunnels. Empty while the agent is offline. */
  present = NOWHERE
  /** The last known state, from closed tunnels or from the LAST_SEEN record. */
  past: LastSeen | undefined
  /** `atMs` of the LAST_SEEN record, or 0 if there is none. */
  savedAtMs = 0
  /** Whether the agent's key pair is connected from several machines at once. */
  isDuplicated = false
  /** A copy of `lastSeen.listeners`, by which the row is indexed. */
  listeners: readonly string[] = []
  /** The lowercase text that searches match against. `labelText` contains only the labels. */
  text = ''
  labelText = ''

  constructor(id: string) {
    const { tenantId, isEnrolled } = splitListedId(id)
    this.id = id
    this.tenantId = tenantId
    this.isEnrolled = isEnrolled
  }

  /**
   * The record to display. A candidate never hides the enrolled agent while that agent is online.
   */
  get record(): AgentRecord | undefined {
    const { enrolled, candidate } = this
    return this.present.length > 0 ? (enrolled ?? candidate) : (candidate ?? enrolled)
  }

  /**
   * An enrolled agent is listed only while it has a record. Its tunnels may be reported before the
   * record arrives or after it is deleted.
   */
  get isListed(): boolean {
    return !this.isEnrolled || this.record !== undefined
  }

  get state(): ListedState {
    const { state = 'approved' } = this.record ?? {}
    if (state !== 'approved') return state
    return this.present.length > 0 ? 'online' : 'gone'
  }

  /**
   * The merged state of the open tunnels, or `lastKnown` if there are none. Undefined if the agent
   * has never connected.
   */
  get lastSeen(): LastSeen | undefined {
    let all: LastSeen | undefined
    for (const { lastSeen } of this.present) all = mergeLastSeen(all, lastSeen, Infinity)
    return all ?? this.past
  }

  /**
   * Returns the labels of the join key and of the given listeners, formatted as `region=eu`. The
   * join key's labels take precedence.
   */
  labelsOf(listeners: readonly string[]): string[] {
    const given = this.record?.labels ?? {}
    const labels = new Set(labelTexts(given))
    for (const listener of listeners) {
      for (const label of claimedLabels(listener)) {
        const isGiven = Object.hasOwn(given, label.slice(0, label.indexOf('=')))
        if (!isGiven) labels.add(label)
      }
    }
    return [...labels]
  }

  /** Merges `lastSeen` into `lastKnown`, unless it predates the agent's enrollment. */
  addPast(lastSeen: LastSeen): void {
    if (lastSeen.atMs < (this.record?.enrolledAtMs ?? 0)) return
    this.past = mergeLastSeen(this.past, lastSeen, MERGE_WINDOW_MS)
  }

  /** Recomputes `listeners`, `searchText` and `labelText`. */
  updateSearchText(): void {
    const { version = '', platform = '', address = '', listeners = [] } = this.lastSeen ?? {}
    const { name } = splitListedId(this.id)
    const facts = [name, this.tenantId, this.state, version, platform, address]
    if (this.isDuplicated) facts.push('duplicated')
    this.listeners = listeners
    this.labelText = this.labelsOf(listeners).join('\n').toLowerCase()
    this.text = [...facts, ...listeners.map(endpointOf), this.labelText].join('\n').toLowerCase()
  }
}

/**
 * An in-memory table of all agents in the cluster, kept on every node. Each row has two sources:
 *
 *     the feeds of all processes ───▶ presences, lastKnown ─┐
 *     records: AGENT, LAST_SEEN ────▶ record, lastKnown ────┴─▶ AgentRow
 *
 * An enrolled agent is kept as long as its record exists. An agent with an ordinary token has no
 * record: it is kept for a limited time after its last tunnel closes, and is lost if all nodes
 * stop.
 */
export class AgentTable {
  readonly byEndpoint = new EndpointIndex()
  /**
   * Enrolled agents that may have been cloned. The DuplicateDetector confirms or rules this out.
   */
  readonly onSeveralMachines = new Set<AgentRow>()
  private readonly rememberMs: number
  private readonly rows = new Map<string, AgentRow>()
  /** The offline agents with ordinary tokens, in the order in which they went offline. */
  private readonly gone = new Set<AgentRow>()

  /** `rememberMs` is how long an agent with an ordinary token stays listed while it is offline. */
  constructor(rememberMs: number) {
    this.rememberMs = rememberMs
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
  async *slices(): AsyncGenerator<readonly AgentRow[]> {
    let slice: AgentRow[] = []
    for (const row of this.rows.values()) {
      if (!row.isListed || slice.push(row) < SLICE) continue
      yield slice
      slice = []
      await new Promise(setImmediate)
    }
    yield slice
  }

  /** Updates the row of an enrolled agent after its AGENT or LAST_SEEN record has changed. */
  recordChanged(
    name: AgentName,
    record: AgentRecord | undefined,
    saved: LastSeen | undefined,
    candidate?: AgentRecord,
  ): void {
    const row = this.rowOf(listedId({ ...name, isEnrolled: true }))
    // At startup both records are loaded before either is reported, so the second notification is
    // redundant.
    const isSame = row.enrolled === record && row.candidate === candidate
    if (record !== undefined && isSame && row.savedAtMs === saved?.atMs) return
    row.enrolled = record
    row.candidate = candidate
    row.savedAtMs = saved?.atMs ?? 0
    if ((row.past?.atMs ?? 0) < (row.record?.enrolledAtMs ?? 0)) row.past = undefined
    if (saved !== undefined) row.addPast(saved)
    this.reindex(row)
  }

  /** Applies one entry from a feed. */
  changed(feed: Feed, change: Omit<AgentChange, 'serial'>): void {
    const { id, tunnels, sighting: lastSeen, machine } = change
    const row = this.rowOf(id)
    const elsewhere = row.present.filter((presence) => presence.feed !== feed)
    // `concat` allocates the exact length. A spread leaves spare capacity, which adds up over all
    // rows.
    row.present = tunnels > 0 ? elsewhere.concat({ feed, tunnels, lastSeen, machine }) : elsewhere
    if (tunnels === 0) row.addPast(lastSeen)
    if (soleMachine(row.present.map((presence) => presence.machine)) === SEVERAL_MACHINES) {
      this.onSeveralMachines.add(row)
    } else if (this.onSeveralMachines.delete(row)) row.isDuplicated = false
    this.reindex(row)
  }

  markDuplicated(row: AgentRow, isDuplicated: boolean): void {
    if (row.isDuplicated === isDuplicated || !this.onSeveralMachines.has(row)) return
    row.isDuplicated = isDuplicated
    this.reindex(row)
  }

  /**
   * Marks all of a feed's tunnels as closed, because its process has exited or its node is
   * unreachable.
   */
  feedEnded(feed: Feed): void {
    for (const { id, present } of this.rows.values()) {
      const seen = present.find((presence) => presence.feed === feed)?.lastSeen
      if (seen === undefined) continue
      this.changed(feed, { id, tunnels: 0, sighting: { ...seen, atMs: feed.readAtMs } })
    }
  }

  /** Drops the agents with ordinary tokens that have been offline for longer than `rememberMs`. */
  forget(nowMs: number): void {
    for (const row of this.gone) {
      if (nowMs - (row.past?.atMs ?? 0) > this.rememberMs) this.drop(row)
    }
  }

  private rowOf(id: string): AgentRow {
    const row = this.rows.get(id) ?? new AgentRow(id)
    this.rows.set(id, row)
    return row
  }

  /** Updates the indexes after a row has changed, and drops the row if it is no longer needed. */
  private reindex(row: AgentRow): void {
    this.unindex(row)
    row.updateSearchText()
    for (const listener of row.listeners) this.byEndpoint.add(endpointOf(listener), row)
    this.gone.delete(row)
    if (row.record !== undefined || row.present.length > 0) return
    if (row.isEnrolled) return this.drop(row)
    this.gone.add(row)
    if (this.gone.size > GONE_MAX) this.drop(this.gone.values().next().value as AgentRow)
  }

  private unindex(row: AgentRow): void {
    for (const listener of row.listeners) this.byEndpoint.delete(endpointOf(listener), row)
  }

  private drop(row: AgentRow): void {
    this.unindex(row)
    this.gone.delete(row)
    this.rows.delete(row.id)
  }
}

/**
 * Indexes agents by endpoint. Most endpoints have a single agent, which is stored without a Set.
 */
class EndpointIndex {
  private readonly rows = new Map<string, AgentRow | Set<AgentRow>>()

  get(endpointId: string): Iterable<AgentRow> {
    const known = this.rows.get(endpointId)
    if (known === undefined) return []
    return known instanceof Set ? known : [known]
  }

  add(endpointId: string, row: AgentRow): void {
    const known = this.rows.get(endpointId) ?? row
    if (known instanceof Set) known.add(row)
    else this.rows.set(endpointId, known === row ? row : new Set([known, row]))
  }

  delete(endpointId: string, row: AgentRow): void {
    const known = this.rows.get(endpointId)
    const isLast = known instanceof Set ? known.delete(row) && known.size === 0 : known === row
    if (isLast) this.rows.delete(endpointId)
  }
}
