import { assert } from '../../../std/assert.ts'
import type { EventType } from '../../events/event.ts'

/** The current state of a node or an endpoint. */
export type SubjectState = 'up' | 'draining' | 'unreachable' | 'left' | 'online' | 'offline'

/** What an event is about: a node (by ID) or an endpoint (by route key). */
export interface Subject {
  readonly kind: 'node' | 'endpoint'
  readonly name: string
}

/** The last event reported for a subject. */
export interface Report extends Subject {
  readonly type: EventType
  /** '' if this node never learned the event's ID. */
  readonly id: string
}

/** For each state, maps the previously reported event type to the event that is now due, if any. */
const NEXT_EVENT: Readonly<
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

/** The extra delay per rank before a node reports a change that older nodes have not reported. */
const TAKEOVER_DELAY_MS = 5_000

/**
 * The maximum number of offline endpoints to remember, so that the ID of their next event can be
 * derived.
 */
const OFFLINE_MAX = 20_000

interface SubjectRecord extends Subject {
  state: SubjectState | undefined
  /** When the state started to differ from the last report. */
  sinceMs: number
  last: Pick<Report, 'type' | 'id'> | undefined
}

export interface ClusterChangesOptions {
  /** How long an endpoint must have no upstreams before it is reported as offline. */
  readonly settleMs: number
  /**
   * Returns the number of live nodes ranked ahead of this one; rank 0 reports immediately. Returns
   * undefined while this node knows that its view of the cluster is wrong, which restarts the
   * delay.
   */
  readonly rank: () => number | undefined
  /**
   * Whether there is a peer whose reports have not been synced yet, so that its endpoints may
   * already have been reported.
   */
  readonly isBehind?: () => boolean
  /** Emits an event and returns its ID. `last` is the ID of the previous report, if any. */
  readonly report: (change: Subject & { type: EventType; last: string }) => string
}

/**
 * Decides which node and endpoint changes become events, and when this node emits them. All nodes
 * see the same changes, but only one reports each:
 *
 *     state ≠ last report ──persists──▶ the oldest node reports it and notifies its peers
 *            │                          if no report arrives, the next node does so 5 s later
 *            └── reverts ──▶ no event
 *
 * The comparison is level-triggered rather than edge-triggered, so a node that missed one change
 * cannot suppress a later one.
 */
export class ClusterChanges {
  private readonly options: ClusterChangesOptions
  private readonly subjects = new Map<string, SubjectRecord>()
  /** Subjects whose state differs from their last report. */
  private readonly pending = new Set<SubjectRecord>()
  private readonly offline = new Set<SubjectRecord>()
  /** Whether `begin` has been called. */
  hasBegun = false

  constructor(options: ClusterChangesOptions) {
    this.options = options
  }

  /** Yields the last report for each subject. */
  *reports(): Generator<Report> {
    for (const { kind, name, last } of this.subjects.values()) {
      if (last !== undefined) yield { kind, name, ...last }
    }
  }

  /**
   * Starts reporting. `knownReports` are the reports of the nodes that were already running. If it
   * is undefined, the current state of every subject counts as already reported.
   */
  begin(knownReports: Iterable<Report> | undefined, nowMs: number): void {
    assert(!this.hasBegun, 'begin is called only once')
    this.mergeReports(knownReports ?? [], nowMs)
    this.hasBegun = true
    for (const record of this.subjects.values()) {
      const type = getDueEventType(record)
      if (knownReports === undefined && type !== undefined) record.last = { type, id: '' }
      this.reevaluate(record, nowMs)
    }
  }

  /**
   * Merges reports that this node has missed. They also replace existing reports whose IDs are in
   * `staleIds`.
   */
  mergeReports(
    missedReports: Iterable<Report>,
    nowMs: number,
    staleIds?: ReadonlySet<string>,
  ): void {
    for (const report of missedReports) {
      // A report received from a peer in the meantime is newer, so keep it.
      const last = this.subjects.get(toSubjectKey(report))?.last
      if (last === undefined || staleIds?.has(last.id) === true)
        this.recordPeerReport(report, nowMs)
    }
  }

  /** Records a subject's current state, whether or not it has changed. */
  setState(subject: Subject, state: SubjectState, nowMs: number): void {
    const record = this.getOrCreateRecord(subject)
    record.state = state
    this.reevaluate(record, nowMs)
  }

  /** Records an event reported by another node. */
  recordPeerReport({ type, id, ...subject }: Report, nowMs: number): void {
    const record = this.getOrCreateRecord(subject)
    record.last = { type, id }
    record.state ??= subject.kind === 'endpoint' ? 'offline' : undefined
    this.reevaluate(record, nowMs)
  }

  /** Called when the cluster forgets a node that has been gone for a long time. */
  forget(subject: Subject): void {
    const record = this.subjects.get(toSubjectKey(subject))
    // Any other state belongs to a newer process with the same node ID.
    if (record?.state === 'left' || record?.state === 'unreachable') this.drop(record)
  }

  tick(nowMs: number): void {
    if (this.pending.size === 0) return
    const rank = this.options.rank()
    for (const record of this.pending) this.reportIfDue(record, nowMs, rank)
  }

  private getOrCreateRecord({ kind, name }: Subject): SubjectRecord {
    const key = toSubjectKey({ kind, name })
    const existing = this.subjects.get(key)
    if (existing !== undefined) return existing
    const record = { kind, name, state: undefined, sinceMs: 0, last: undefined }
    this.subjects.set(key, record)
    return record
  }

  private reevaluate(record: SubjectRecord, nowMs: number): void {
    if (!this.hasBegun) return
    if (getDueEventType(record) === undefined) {
      this.pending.delete(record)
      this.trackOffline(record)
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
    const type = getDueEventType(record)
    assert(type !== undefined, 'a pending subject has an event to report')
    const settleDelayMs = type === 'endpoint.offline' ? settleMs : 0
    if (nowMs - record.sinceMs < settleDelayMs + rank * TAKEOVER_DELAY_MS) return
    if (type === 'endpoint.online' && this.options.isBehind?.() === true) return
    const { kind, name, last } = record
    record.last = { type, id: report({ kind, name, type, last: last?.id ?? '' }) }
    this.reevaluate(record, nowMs)
  }

  /** Caps the number of remembered offline endpoints, which would otherwise grow without bound. */
  private trackOffline(record: SubjectRecord): void {
    if (record.state !== 'offline') return void this.offline.delete(record)
    this.offline.add(record)
    const [oldest] = this.offline
    if (this.offline.size > OFFLINE_MAX && oldest !== undefined) this.drop(oldest)
  }

  private drop(record: SubjectRecord): void {
    this.subjects.delete(toSubjectKey(record))
    this.pending.delete(record)
    this.offline.delete(record)
  }
}

function getDueEventType({ state, last }: SubjectRecord): EventType | undefined {
  return state === undefined ? undefined : NEXT_EVENT[state](last?.type)
}

function toSubjectKey({ kind, name }: Subject): string {
  return `${kind}:${name}`
}
