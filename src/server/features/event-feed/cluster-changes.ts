import { assert } from '../../../std/assert.ts'
import type { EventType } from '../../events/event.ts'

/** The current state of a node or an endpoint. */
export type SubjectState = 'up' | 'draining' | 'unreachable' | 'left' | 'online' | 'offline'

/** The subject of an event: a node (by ID) or an endpoint (by route key). */
export interface Subject {
  readonly kind: 'node' | 'endpoint'
  readonly name: string
}

/** The last event emitted for a node or an endpoint. */
export interface Report extends Subject {
  readonly type: EventType
  /** The event ID, or '' if this node never received it. */
  readonly id: string
}

/**
 * The state transition table. Given a subject's current state and its last event type, returns the
 * event to emit next, if any.
 */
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

/**
 * The failover delay for emitting an event. A node waits this long for each older node, which gives
 * the older nodes a chance to emit the event first.
 */
const TAKEOVER_DELAY_MS = 5_000

/**
 * The maximum number of offline endpoints to track. An endpoint's last event is needed to derive
 * the ID of its next event.
 */
const OFFLINE_MAX = 20_000

interface SubjectRecord extends Subject {
  state: SubjectState | undefined
  /** When the subject's state started to differ from its last event. */
  sinceMs: number
  last: Pick<Report, 'type' | 'id'> | undefined
}

export interface ClusterChangesOptions {
  /**
   * The debounce period: how long an endpoint must have no upstreams before `endpoint.offline` is
   * emitted.
   */
  readonly settleMs: number
  /**
   * Returns the number of live nodes that are older than this one. The oldest node (rank 0) emits
   * events without a failover delay. Returns undefined while this node is partitioned, which
   * restarts the delay.
   */
  readonly rank: () => number | undefined
  /**
   * Whether this node has yet to sync the last events from some peer. That peer may already have
   * emitted events for its endpoints.
   */
  readonly isBehind?: () => boolean
  /** Emits an event and returns its ID. `last` is the ID of the subject's previous event, or ''. */
  readonly report: (change: Subject & { type: EventType; last: string }) => string
}

/**
 * Turns node and endpoint state changes into events. All nodes observe the same changes, but only
 * one node emits each event:
 *
 *     state ≠ last event ──persists──▶ the oldest node emits the event and notifies its peers
 *            │                         if no event arrives, the next node emits it 5 s later
 *            └── reverts ──▶ no event
 *
 * The comparison is level-triggered rather than edge-triggered, so a node that missed one change
 * still detects later ones.
 */
export class ClusterChanges {
  private readonly options: ClusterChangesOptions
  private readonly subjects = new Map<string, SubjectRecord>()
  /** The nodes and endpoints whose state has changed since their last event. */
  private readonly pending = new Set<SubjectRecord>()
  private readonly offline = new Set<SubjectRecord>()
  /** Whether this node has started emitting events. */
  hasBegun = false

  constructor(options: ClusterChangesOptions) {
    this.options = options
  }

  /** Yields the last event of each node and endpoint. */
  *reports(): Generator<Report> {
    for (const { kind, name, last } of this.subjects.values()) {
      if (last !== undefined) yield { kind, name, ...last }
    }
  }

  /**
   * Starts emitting events. `knownEvents` holds each subject's last event, as fetched from the
   * running peers. If it is undefined, events are emitted only for future changes.
   */
  begin(knownReports: Iterable<Report> | undefined, nowMs: number): void {
    assert(!this.hasBegun, 'start must be called only once')
    this.mergeReports(knownReports ?? [], nowMs)
    this.hasBegun = true
    for (const record of this.subjects.values()) {
      const type = getDueEventType(record)
      if (knownReports === undefined && type !== undefined) record.last = { type, id: '' }
      this.reevaluate(record, nowMs)
    }
  }

  /**
   * Merges in the last events that this node has missed. A subject's existing event is replaced
   * only if its ID is in `staleIds`.
   */
  mergeReports(
    missedReports: Iterable<Report>,
    nowMs: number,
    staleIds?: ReadonlySet<string>,
  ): void {
    for (const report of missedReports) {
      // Keep an event that a peer has broadcast in the meantime, because it is newer.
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

  /** Records an event emitted by another node. */
  recordPeerReport({ type, id, ...subject }: Report, nowMs: number): void {
    const record = this.getOrCreateRecord(subject)
    record.last = { type, id }
    record.state ??= subject.kind === 'endpoint' ? 'offline' : undefined
    this.reevaluate(record, nowMs)
  }

  /** Called when a node that has been gone for a long time is evicted from the cluster table. */
  forget(subject: Subject): void {
    const record = this.subjects.get(toSubjectKey(subject))
    // If the node is up or draining, it has restarted with the same ID, so keep its record.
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
    assert(type !== undefined, 'a pending subject must have an event to emit')
    const settleDelayMs = type === 'endpoint.offline' ? settleMs : 0
    if (nowMs - record.sinceMs < settleDelayMs + rank * TAKEOVER_DELAY_MS) return
    if (type === 'endpoint.online' && this.options.isBehind?.() === true) return
    const { kind, name, last } = record
    record.last = { type, id: report({ kind, name, type, last: last?.id ?? '' }) }
    this.reevaluate(record, nowMs)
  }

  /**
   * Tracks an offline endpoint, and evicts the oldest one if there are more than
   * OFFLINE_ENDPOINTS_MAX.
   */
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
