import { assert } from '../../../std/assert.ts'
import type { EventType } from '../../events/event.ts'

/** What is true of a node or an endpoint now. */
export type SubjectState = 'up' | 'draining' | 'unreachable' | 'left' | 'online' | 'offline'

/** A node with its id, or an endpoint with its route key. */
export interface Subject {
  readonly kind: 'node' | 'endpoint'
  readonly name: string
}

/** The event that was reported last of a subject. */
export interface Report extends Subject {
  readonly type: EventType
  /** '' when this node never learned it. */
  readonly id: string
}

/** For each state: the event that reports it, by the event that was reported before. */
const REPORTS: Readonly<
  Record<SubjectState, (last: EventType | undefined) => EventType | undefined>
> = {
  up: (last) => {
    if (last === 'node.joined' || last === 'node.returned') return undefined
    return last === undefined || last === 'node.left' ? 'node.joined' : 'node.returned'
  },
  draining: (last) => (last === 'node.draining' ? undefined : 'node.draining'),
  unreachable: (last) => (isGone(last, 'node.unreachable') ? undefined : 'node.unreachable'),
  left: (last) => (isGone(last, 'node.left') ? undefined : 'node.left'),
  online: (last) => (last === 'endpoint.online' ? undefined : 'endpoint.online'),
  offline: (last) => (last === 'endpoint.online' ? 'endpoint.offline' : undefined),
}

function isGone(last: EventType | undefined, type: EventType): boolean {
  return last === undefined || last === 'node.left' || last === type
}

/** How much longer each further node waits for the report of the nodes before it. */
const TAKE_OVER_MS = 5_000

/** Endpoints that are offline and still remembered, so that their next event has a known id. */
const OFFLINE_MAX = 20_000

interface SubjectRecord extends Subject {
  state: SubjectState | undefined
  /** When the state began to differ from the last report. */
  sinceMs: number
  last: Pick<Report, 'type' | 'id'> | undefined
}

export interface ClusterChangesOptions {
  /** How long an endpoint must be without upstreams before it is reported as offline. */
  readonly settleMs: number
  /**
   * How many live nodes come before this one: the first one reports at once. Undefined while this
   * node knows that its view is wrong: that time does not count.
   */
  readonly rank: () => number | undefined
  /** Whether a node was met whose reports are not known yet: its endpoints may be no news. */
  readonly isBehind?: () => boolean
  /** Reports an event. `last` is the report before, if any. Returns the id of the event. */
  readonly report: (change: Subject & { type: EventType; last: string }) => string
}

/**
 * Decides which changes of nodes and endpoints are events, and when this node reports them. Each
 * node sees the same changes, and one of them reports each:
 *
 *     state ≠ last report ──holds──▶ the first node reports it, and tells the others
 *            │                       without such a report the next node does, 5 s later
 *            └── back again ──▶ no event
 *
 * States are compared, not counted. So a node that missed a change cannot hide a later one.
 */
export class ClusterChanges {
  private readonly options: ClusterChangesOptions
  private readonly subjects = new Map<string, SubjectRecord>()
  /** Subjects whose state differs from their last report. */
  private readonly pending = new Set<SubjectRecord>()
  private readonly offline = new Set<SubjectRecord>()
  /** Whether `begin` was called. */
  hasBegun = false

  constructor(options: ClusterChangesOptions) {
    this.options = options
  }

  /** What was reported last of each subject. */
  *reports(): Generator<Report> {
    for (const { kind, name, last } of this.subjects.values()) {
      if (last !== undefined) yield { kind, name, ...last }
    }
  }

  /**
   * Begins to report. `known` are the reports of the nodes that were there before; without them
   * everything that is there already counts as reported.
   */
  begin(known: Iterable<Report> | undefined, nowMs: number): void {
    assert(!this.hasBegun, 'reports begin once')
    this.learn(known ?? [], nowMs)
    this.hasBegun = true
    for (const record of this.subjects.values()) {
      const type = nextReport(record)
      if (known === undefined && type !== undefined) record.last = { type, id: '' }
      this.review(record, nowMs)
    }
  }

  /** Takes over reports that this node has missed, also in place of those with `staleIds`. */
  learn(known: Iterable<Report>, nowMs: number, staleIds?: ReadonlySet<string>): void {
    for (const report of known) {
      // What came from the other nodes meanwhile is newer.
      const last = this.subjects.get(keyOf(report))?.last
      if (last === undefined || staleIds?.has(last.id) === true) this.heard(report, nowMs)
    }
  }

  /** A subject has this state now, whether it changed or not. */
  changed(subject: Subject, state: SubjectState, nowMs: number): void {
    const record = this.recordOf(subject)
    record.state = state
    this.review(record, nowMs)
  }

  /** Another node reported an event. */
  heard({ type, id, ...subject }: Report, nowMs: number): void {
    const record = this.recordOf(subject)
    record.last = { type, id }
    record.state ??= subject.kind === 'endpoint' ? 'offline' : undefined
    this.review(record, nowMs)
  }

  /** The cluster forgot a node that was gone for long. */
  forgotten(subject: Subject): void {
    const record = this.subjects.get(keyOf(subject))
    // Another state belongs to a newer process with this id.
    if (record?.state === 'left' || record?.state === 'unreachable') this.drop(record)
  }

  tick(nowMs: number): void {
    if (this.pending.size === 0) return
    const rank = this.options.rank()
    for (const record of this.pending) this.reportIfDue(record, nowMs, rank)
  }

  private recordOf({ kind, name }: Subject): SubjectRecord {
    const key = keyOf({ kind, name })
    const known = this.subjects.get(key)
    if (known !== undefined) return known
    const record = { kind, name, state: undefined, sinceMs: 0, last: undefined }
    this.subjects.set(key, record)
    return record
  }

  private review(record: SubjectRecord, nowMs: number): void {
    if (!this.hasBegun) return
    if (nextReport(record) === undefined) {
      this.pending.delete(record)
      this.boundOffline(record)
      return
    }
    this.offline.delete(record)
    if (!this.pending.has(record)) record.sinceMs = nowMs
    this.pending.add(record)
    this.reportIfDue(record, nowMs, this.options.rank())
  }

  private reportIfDue(record: SubjectRecord, nowMs: number, rank: number | undefined): void {
    if (rank === undefined) return void (record.sinceMs = nowMs)
    const { settleMs, report } = this.options
    const type = nextReport(record)
    assert(type !== undefined, 'a pending subject has something to report')
    const patienceMs = type === 'endpoint.offline' ? settleMs : 0
    if (nowMs - record.sinceMs < patienceMs + rank * TAKE_OVER_MS) return
    if (type === 'endpoint.online' && this.options.isBehind?.() === true) return
    const { kind, name, last } = record
    record.last = { type, id: report({ kind, name, type, last: last?.id ?? '' }) }
    this.review(record, nowMs)
  }

  /** Endpoints come and go without end; the memory for those that are gone has a bound. */
  private boundOffline(record: SubjectRecord): void {
    if (record.state !== 'offline') return void this.offline.delete(record)
    this.offline.add(record)
    const [oldest] = this.offline
    if (this.offline.size > OFFLINE_MAX && oldest !== undefined) this.drop(oldest)
  }

  private drop(record: SubjectRecord): void {
    this.subjects.delete(keyOf(record))
    this.pending.delete(record)
    this.offline.delete(record)
  }
}

function nextReport({ state, last }: SubjectRecord): EventType | undefined {
  return state === undefined ? undefined : REPORTS[state](last?.type)
}

function keyOf({ kind, name }: Subject): string {
  return `${kind}:${name}`
}
