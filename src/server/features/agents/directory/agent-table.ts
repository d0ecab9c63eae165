import type { AgentName, AgentRecord } from '../agent-record.ts'
import { EndpointIndex } from './endpoint-index.ts'
import type { AgentChange } from './own-agents.ts'
import {
  type Sighting,
  TOGETHER_MS,
  joined,
  labelTexts,
  claimedLabels,
  endpointOf,
  listedId,
  splitListedId,
} from './sighting.ts'

/** A process that has tunnels. */
export interface Feed {
  readonly nodeId: string
  /** When it last responded: its agents were seen until then. */
  readAtMs: number
}

/** The tunnels of an agent at one process. */
interface Presence {
  readonly feed: Feed
  readonly tunnels: number
  readonly sighting: Sighting
}

export const LISTED_STATES = ['online', 'gone', 'pending', 'removed'] as const

export type ListedState = (typeof LISTED_STATES)[number]

/** Agents with ordinary tokens that are remembered after they went. */
const GONE_MAX = 20_000

/** Rows between two turns of the event loop: a few milliseconds. */
const SLICE = 5_000

const NOWHERE: readonly Presence[] = []

/** All that a node knows of one agent. */
export class AgentRow {
  /** `listedId`. */
  readonly id: string
  readonly tenantId: string
  readonly isEnrolled: boolean
  record: AgentRecord | undefined
  present = NOWHERE
  /** The last sighting that has ended, or was saved. */
  last: Sighting | undefined
  /** The time of the saved sighting; 0 without one. */
  savedAtMs = 0
  /** Those of `sighting`. */
  listeners: readonly string[] = []
  /** What a search looks at, in small letters; `labelText` has only the labels. */
  text = ''
  labelText = ''

  constructor(id: string) {
    const { tenantId, isEnrolled } = splitListedId(id)
    this.id = id
    this.tenantId = tenantId
    this.isEnrolled = isEnrolled
  }

  /** The tunnels of an enrolled agent may come before its record, and outlive it. */
  get isListed(): boolean {
    return !this.isEnrolled || this.record !== undefined
  }

  get state(): ListedState {
    const { state = 'approved' } = this.record ?? {}
    if (state !== 'approved') return state
    return this.present.length > 0 ? 'online' : 'gone'
  }

  /** Undefined for an agent that never had a tunnel. */
  get sighting(): Sighting | undefined {
    let all: Sighting | undefined
    for (const { sighting } of this.present) all = joined(all, sighting, Number.POSITIVE_INFINITY)
    return all ?? this.last
  }

  /** As `region=eu`. An agent cannot replace a label that an operator gave it. */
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

  /** Notes a sighting that is over, unless it is of an earlier agent with this name. */
  saw(sighting: Sighting): void {
    if (sighting.atMs < (this.record?.enrolledAtMs ?? 0)) return
    this.last = joined(this.last, sighting, TOGETHER_MS)
  }

  /** Brings `listeners` and the texts up to date. */
  describe(): void {
    const { version = '', platform = '', address = '', listeners = [] } = this.sighting ?? {}
    const { name } = splitListedId(this.id)
    const facts = [name, this.tenantId, this.state, version, platform, address]
    this.listeners = listeners
    this.labelText = this.labelsOf(listeners).join('\n').toLowerCase()
    this.text = [...facts, ...listeners.map(endpointOf), this.labelText].join('\n').toLowerCase()
  }
}

/**
 * The agents of the whole cluster, in the memory of each node.
 *
 *     the feeds of all processes ─────▶ present, last ─┐
 *     records: agent, agent-sighting ─▶ record, last ──┴─▶ AgentRow
 */
export class AgentTable {
  readonly byEndpoint = new EndpointIndex<AgentRow>()
  private readonly rememberMs: number
  private readonly rows = new Map<string, AgentRow>()
  /** Those without a record and without tunnels; the one that went first comes first. */
  private readonly gone = new Set<AgentRow>()

  /** `rememberMs`: how long an agent with an ordinary token stays after it went. */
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

  /** All listed rows. The event loop turns between two slices, so that requests go on. */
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

  /** One of the two records of an enrolled agent has changed. */
  recorded(name: AgentName, record: AgentRecord | undefined, saved: Sighting | undefined): void {
    const row = this.rowOf(listedId({ ...name, isEnrolled: true }))
    // At a start both records are there before the first is reported.
    if (record !== undefined && row.record === record && row.savedAtMs === saved?.atMs) return
    row.record = record
    row.savedAtMs = saved?.atMs ?? 0
    if ((row.last?.atMs ?? 0) < (record?.enrolledAtMs ?? 0)) row.last = undefined
    if (saved !== undefined) row.saw(saved)
    this.settle(row)
  }

  changed(feed: Feed, { id, tunnels, sighting }: Omit<AgentChange, 'serial'>): void {
    const row = this.rowOf(id)
    const elsewhere = row.present.filter((presence) => presence.feed !== feed)
    // Unlike a spread, `concat` leaves no spare room in each of many arrays.
    row.present = tunnels > 0 ? elsewhere.concat({ feed, tunnels, sighting }) : elsewhere
    if (tunnels === 0) row.saw(sighting)
    this.settle(row)
  }

  /** A process has ended, or its node is out of reach. */
  feedEnded(feed: Feed): void {
    for (const { id, present } of this.rows.values()) {
      const seen = present.find((presence) => presence.feed === feed)?.sighting
      if (seen === undefined) continue
      this.changed(feed, { id, tunnels: 0, sighting: { ...seen, atMs: feed.readAtMs } })
    }
  }

  /** Drops agents with ordinary tokens that are gone for too long. */
  forget(nowMs: number): void {
    for (const row of this.gone) {
      if (nowMs - (row.last?.atMs ?? 0) > this.rememberMs) this.drop(row)
    }
  }

  private rowOf(id: string): AgentRow {
    const row = this.rows.get(id) ?? new AgentRow(id)
    this.rows.set(id, row)
    return row
  }

  private settle(row: AgentRow): void {
    this.unindex(row)
    row.describe()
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
