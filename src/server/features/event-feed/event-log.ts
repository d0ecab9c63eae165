import { BoundedMap } from '#std/bounded-map.ts'
import type { PikoEvent } from '../../base/events/event.ts'
import { interleave } from '../../base/events/interleave.ts'
import type { StreamCursor } from './stream-cursor.ts'

/**
 * The number of events that a node retains. Enough for a restart in which 2,000 tunnels reconnect.
 */
export const EVENTS_MAX = 5_000

/**
 * How far back to replay events for a client that resumes on a different node. Nodes receive events
 * in different orders, so the client could otherwise miss some.
 */
const OVERLAP_MS = 10_000

/** How long it may take to notice a partition, or to sync the logs after one. */
const PARTITION_MARGIN_MS = 30_000

/** Receives the events that a broadcast or a sync (`isSynced`) has added to the log. */
type EventLogSubscriber = (events: readonly PikoEvent[], isSynced: boolean) => void

/**
 * A bounded log of the cluster's most recent events. It lists and evicts them oldest first, but
 * streams them in the order in which this node learned of them, so that a late event is not
 * skipped. A reconnecting client resumes from a cursor.
 */
export class EventLog {
  private readonly logId: string
  /** The events by ID, oldest first. */
  private readonly events: BoundedMap<string, PikoEvent>
  /**
   * Numbers the event IDs in the order in which they were added. It outlasts the events, because a
   * cursor or a peer's log may still have an evicted one.
   */
  private readonly sequenceById: BoundedMap<string, number>
  private readonly subscribers = new Set<EventLogSubscriber>()
  private latest = { id: '', sequence: 0 }

  constructor(logId: string, eventsMax = EVENTS_MAX) {
    this.logId = logId
    this.events = new BoundedMap(eventsMax)
    this.sequenceById = new BoundedMap(2 * eventsMax)
  }

  has(id: string): boolean {
    return this.events.has(id)
  }

  get(id: string): PikoEvent | undefined {
    return this.events.get(id)
  }

  add(event: PikoEvent): void {
    if (this.has(event.id)) return
    this.events.set(event.id, event)
    this.publish([event], false)
  }

  /** Inserts events that this node has missed, in timestamp order. */
  addMissed(events: readonly PikoEvent[]): void {
    const missedEvents = events.filter(({ id }) => !this.has(id) && !this.sequenceById.has(id))
    const mergedEvents = interleave(this.all(), missedEvents, ({ timeMs }) => timeMs)
    this.events.clear()
    for (const event of mergedEvents) this.events.set(event.id, event)
    const retainedEvents = missedEvents.filter(({ id }) => this.has(id))
    if (retainedEvents.length > 0) this.publish(retainedEvents, true)
  }

  /** Adds a subscriber, and returns a function that removes it. */
  subscribe(subscriber: EventLogSubscriber): () => void {
    this.subscribers.add(subscriber)
    return () => this.subscribers.delete(subscriber)
  }

  /** Returns all events, oldest first. */
  all(): readonly PikoEvent[] {
    return [...this.events.values()]
  }

  getCursor({ id }: Pick<PikoEvent, 'id'>): StreamCursor {
    return { eventId: id, logId: this.logId }
  }

  /** The cursor of the event that was added last. */
  get latestCursor(): StreamCursor {
    return this.getCursor(this.latest)
  }

  /**
   * Returns the events that were added after a cursor, in that order. If the cursor comes from
   * another log or is a bare event ID, a few events may be repeated to avoid gaps. If the cursor's
   * event is unknown, returns all events since the stream was opened.
   */
  getEventsAfter(cursor: StreamCursor): readonly PikoEvent[] {
    const getSequence = (eventId: string): number => this.sequenceById.get(eventId) ?? 0
    const events = this.all().toSorted((a, b) => getSequence(a.id) - getSequence(b.id))
    if (cursor.logId !== this.logId) return omitSeenEvents(events, cursor)
    return events.filter((event) => getSequence(event.id) > getSequence(cursor.eventId))
  }

  private publish(events: readonly PikoEvent[], isSynced: boolean): void {
    for (const { id } of events) {
      this.latest = { id, sequence: this.latest.sequence + 1 }
      this.sequenceById.set(id, this.latest.sequence)
    }
    for (const subscriber of this.subscribers) subscriber(events, isSynced)
  }
}

/**
 * Omits the events that a client has read from another log, up to its cursor. If that event is not
 * among `events`, omits only those from before the stream was opened.
 */
export function omitSeenEvents(
  events: readonly PikoEvent[],
  { eventId, openedMs = 0 }: StreamCursor,
): readonly PikoEvent[] {
  const index = events.findIndex(({ id }) => id === eventId)
  const seenMs = events[index]?.timeMs
  if (seenMs === undefined) return events.filter(({ timeMs }) => timeMs >= openedMs)
  const overlapStartMs = Math.min(seenMs - OVERLAP_MS, findPartitionStartMs(events, seenMs))
  const sinceMs = Math.max(overlapStartMs, openedMs)
  return events.filter(({ timeMs }, i) => i > index || (i < index && timeMs >= sinceMs))
}

/**
 * Returns when the earliest partition began that was in progress at `atMs` and has healed since, or
 * Infinity. A log of that time lacked the other side's events.
 */
function findPartitionStartMs(events: readonly PikoEvent[], atMs: number): number {
  const unreachableSinceMs = new Map<string, number>()
  let startMs = Infinity
  const nodeEvents = events.filter(({ type }) => type.startsWith('node.'))
  for (const { type, subject, timeMs } of nodeEvents.toSorted((a, b) => a.timeMs - b.timeMs)) {
    const sinceMs = unreachableSinceMs.get(subject)
    if (type === 'node.unreachable') unreachableSinceMs.set(subject, sinceMs ?? timeMs)
    if (sinceMs === undefined || (type !== 'node.returned' && type !== 'node.joined')) continue
    unreachableSinceMs.delete(subject)
    if (sinceMs - PARTITION_MARGIN_MS <= atMs && atMs <= timeMs + PARTITION_MARGIN_MS)
      startMs = Math.min(startMs, sinceMs - PARTITION_MARGIN_MS)
  }
  return startMs
}
