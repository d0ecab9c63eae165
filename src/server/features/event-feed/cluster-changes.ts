import { assert } from '#std/assert.ts'
import type { EventType } from '../../base/events/event.ts'

/** The current state of a node or an endpoint. */
export type SubjectState = 'up' | 'draining' | 'unreachable' | 'left' | 'online' | 'offline'

/** The subject of an event: a node (by ID) or an endpoint (by route key). */
export interface Subject {
  readonly kind: 'node' | 'endpoint'
  readonly name: string
}

/** The last event emitted for a node or an endpoint. */
export interface LastEvent extends Subject {
  readonly type: EventType
  /** The event ID, or '' if this node never received it. */
  readonly id: string
}

/** An event that is due. */
export interface Change extends Subject {
  readonly type: EventType
  /** The ID of the subject's previous event, the seed for its first, or '' if neither is known. */
  readonly last: string
}

/**
 * The state transition table. Given a subject's current state and its last event type, returns the
 * event to emit next, if any.
 */
const NEXT_EVENT_BY_STATE: Readonly<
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
const FAILOVER_DELAY_MS = 5_000

/**
 * The maximum number of offline endpoints to track. An endpoint's last event is needed to derive
 * the ID of its next event.
 */
export const OFFLINE_ENDPOINTS_MAX = 20_000

interface SubjectRecord extends Subject {
  state: SubjectState | undefined
  /** When the subject's state started to differ from its last event. */
  sinceMs: number
  lastEvent: Pick<LastEvent, 'type' | 'id'> | undefined
  /**
   * Stands in for the previous event's ID if there is none. It is fixed when the change is
   * observed, because the epoch may have changed by the time another node takes over.
   */
  idSeed: string
}

export interface ClusterChangesOptions {
  /**
   * The debounce period: how long an endpoint must have no upstreams before `endpoint.offline` is
   * emitted.
   */
  readonly settleMs: number
  /**
   * Returns the number of live nodes that are older than this one. The oldest node (rank 0) emits
   * events without a failover delay. Returns undefined while this node is partitioned. The delay
   * starts over when the partition ends.
   */
  readonly getRank: () => number | undefined
  /**
   * Whether this node has yet to sync the last events from some peer. That peer may already have
   * emitted events for its endpoints.
   */
  readonly hasUnsyncedPeer?: () => boolean
  /**
   * Returns a value that all nodes agree on and that differs after a restart of the cluster, or
   * undefined if there is none yet. It seeds the ID of a subject's first event.
   */
  readonly getEpoch: (subject: Subject) => string | undefined
  /** Emits an event and returns its ID. */
  readonly emit: (change: Change) => string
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
  private readonly pendingSubjects = new Set<SubjectRecord>()
  private readonly offlineEndpoints = new Set<SubjectRecord>()
  /** Part of each seed, so that an evicted subject does not reuse its event IDs if it returns. */
  private readonly lastEvictedIds: Record<Subject['kind'], string> = { node: '', endpoint: '' }
  /** Whether this node has started emitting events. */
  isStarted = false

  constructor(options: ClusterChangesOptions) {
    this.options = options
  }

  /** Yields the last event of each node and endpoint. */
  *getLastEvents(): Generator<LastEvent> {
    for (const { kind, name, lastEvent } of this.subjects.values()) {
      if (lastEvent !== undefined) yield { kind, name, ...lastEvent }
    }
  }

  /**
   * Starts emitting events. `knownEvents` holds each subject's last event, as fetched from the
   * running peers. If `knownEvents` is undefined, events are emitted only for future changes.
   */
  start(knownEvents: Iterable<LastEvent> | undefined, nowMs: number): void {
    assert(!this.isStarted, 'start must be called only once')
    this.mergeLastEvents(knownEvents ?? [], nowMs)
    this.isStarted = true
    for (const record of this.subjects.values()) {
      const type = getDueEventType(record)
      if (knownEvents === undefined && type !== undefined) record.lastEvent = { type, id: '' }
      this.reevaluate(record, nowMs)
    }
  }

  /**
   * Merges in the last events that this node has missed. A subject's existing event is replaced
   * only if its ID is in `staleIds`.
   */
  mergeLastEvents(
    missedEvents: Iterable<LastEvent>,
    nowMs: number,
    staleIds?: ReadonlySet<string>,
  ): void {
    for (const missedEvent of missedEvents) {
      // Keep an event that a peer has broadcast in the meantime, because it is newer.
      const lastEvent = this.subjects.get(toSubjectKey(missedEvent))?.lastEvent
      if (lastEvent === undefined || staleIds?.has(lastEvent.id) === true)
        this.recordPeerEvent(missedEvent, nowMs)
    }
  }

  /** Records a subject's current state, whether or not it has changed. */
  setState(subject: Subject, state: SubjectState, nowMs: number): void {
    const record = this.getOrCreateRecord(subject)
    record.state = state
    this.reevaluate(record, nowMs)
  }

  /**
   * Records an event emitted by another node. A correction waits for the next tick, so that it does
   * not overtake this event on the way to other subscribers.
   */
  recordPeerEvent({ type, id, ...subject }: LastEvent, nowMs: number): void {
    const record = this.getOrCreateRecord(subject)
    record.lastEvent = { type, id }
    record.state ??= subject.kind === 'endpoint' ? 'offline' : undefined
    this.updatePending(record, nowMs)
  }

  /** Called when a node that has been gone for a long time is evicted from the cluster table. */
  evict(subject: Subject): void {
    const record = this.subjects.get(toSubjectKey(subject))
    // If the node is up or draining, it has restarted with the same ID, so keep its record.
    if (record?.state === 'left' || record?.state === 'unreachable') this.drop(record)
  }

  tick(nowMs: number): void {
    if (this.pendingSubjects.size === 0) return
    const rank = this.options.getRank()
    for (const record of this.pendingSubjects) this.emitIfDue(record, nowMs, rank)
  }

  private getOrCreateRecord({ kind, name }: Subject): SubjectRecord {
    const key = toSubjectKey({ kind, name })
    const existingRecord = this.subjects.get(key)
    if (existingRecord !== undefined) return existingRecord
    const record = { kind, name, state: undefined, sinceMs: 0, lastEvent: undefined, idSeed: '' }
    this.subjects.set(key, record)
    return record
  }

  private reevaluate(record: SubjectRecord, nowMs: number): void {
    this.updatePending(record, nowMs)
    if (this.pendingSubjects.has(record)) this.emitIfDue(record, nowMs, this.options.getRank())
  }

  private updatePending(record: SubjectRecord, nowMs: number): void {
    if (!this.isStarted) return
    if (getDueEventType(record) === undefined) {
      this.pendingSubjects.delete(record)
      this.trackOffline(record)
      return
    }
    this.offlineEndpoints.delete(record)
    if (!this.pendingSubjects.has(record)) {
      record.sinceMs = nowMs
      record.idSeed = this.createIdSeed(record)
    }
    this.pendingSubjects.add(record)
  }

  private createIdSeed(subject: Subject): string {
    const epoch = this.options.getEpoch(subject)
    return epoch === undefined ? '' : `${epoch} ${this.lastEvictedIds[subject.kind]}`
  }

  private emitIfDue(record: SubjectRecord, nowMs: number, rank: number | undefined): void {
    if (rank === undefined) return void (record.sinceMs = nowMs)
    const { settleMs, emit } = this.options
    const type = getDueEventType(record)
    assert(type !== undefined, 'a pending subject must have an event to emit')
    const debounceMs = type === 'endpoint.offline' ? settleMs : 0
    if (nowMs - record.sinceMs < debounceMs + rank * FAILOVER_DELAY_MS) return
    if (type === 'endpoint.online' && this.options.hasUnsyncedPeer?.() === true) return
    const { kind, name, lastEvent, idSeed } = record
    record.lastEvent = { type, id: emit({ kind, name, type, last: lastEvent?.id || idSeed }) }
    this.reevaluate(record, nowMs)
  }

  /**
   * Tracks an offline endpoint, and evicts the oldest one if there are more than
   * OFFLINE_ENDPOINTS_MAX.
   */
  private trackOffline(record: SubjectRecord): void {
    if (record.state !== 'offline') return void this.offlineEndpoints.delete(record)
    this.offlineEndpoints.add(record)
    const [oldestRecord] = this.offlineEndpoints
    if (this.offlineEndpoints.size > OFFLINE_ENDPOINTS_MAX && oldestRecord !== undefined)
      this.drop(oldestRecord)
  }

  private drop(record: SubjectRecord): void {
    if (record.lastEvent?.id) this.lastEvictedIds[record.kind] = record.lastEvent.id
    this.subjects.delete(toSubjectKey(record))
    this.pendingSubjects.delete(record)
    this.offlineEndpoints.delete(record)
  }
}

function getDueEventType({ state, lastEvent }: SubjectRecord): EventType | undefined {
  return state === undefined ? undefined : NEXT_EVENT_BY_STATE[state](lastEvent?.type)
}

function toSubjectKey({ kind, name }: Subject): string {
  return `${kind}:${name}`
}
