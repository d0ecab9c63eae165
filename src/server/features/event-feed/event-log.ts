import { BoundedMap } from '#std/bounded-map.ts'
import type { PikoEvent } from '../../base/events/event.ts'
import { interleave } from '../../base/events/interleave.ts'

/**
 * The number of events that a node retains. Enough for a restart in which 2,000 tunnels reconnect.
 */
export const EVENTS_MAX = 5_000

/**
 * How far back to replay events for a client that resumes on a different node. Nodes receive events
 * in different orders, so the client could otherwise miss some.
 */
const OVERLAP_MS = 10_000

/**
 * A bounded log of the cluster's most recent events, in the order in which this node received them.
 * A reconnecting client resumes from a position (a cursor) that identifies the last event it
 * received.
 */
export class EventLog {
  /**
   * A unique ID for this log, included in every cursor. Needed because each node, and each restart,
   * may order events differently.
   */
  private readonly logId: string
  /** The events by ID, oldest first. */
  private readonly events: BoundedMap<string, PikoEvent>

  constructor(logId: string, eventsMax = EVENTS_MAX) {
    this.logId = logId
    this.events = new BoundedMap(eventsMax)
  }

  has(id: string): boolean {
    return this.events.has(id)
  }

  add(event: PikoEvent): void {
    this.events.set(event.id, event)
  }

  /** Inserts events that this node has missed, in timestamp order. */
  addMissed(events: readonly PikoEvent[]): void {
    const missedEvents = events.filter(({ id }) => !this.has(id))
    const mergedEvents = interleave(this.all(), missedEvents, ({ timeMs }) => timeMs)
    this.events.clear()
    for (const event of mergedEvents) this.events.set(event.id, event)
  }

  /** Returns all events, oldest first. */
  all(): readonly PikoEvent[] {
    return [...this.events.values()]
  }

  getPosition({ id }: Pick<PikoEvent, 'id'>): string {
    return `${id}.${this.logId}`
  }

  /** The cursor of the newest event. */
  get latestPosition(): string {
    return this.getPosition(this.all().at(-1) ?? { id: '' })
  }

  /**
   * Returns the events after a cursor, oldest first. If the cursor comes from another node or is a
   * bare event ID, a few events may be repeated to avoid gaps. If the cursor's event has been
   * evicted, returns all events.
   */
  getEventsAfter(position: string): readonly PikoEvent[] {
    const [id, logId] = position.split('.')
    const events = this.all()
    const index = events.findIndex((event) => event.id === id)
    const lastEvent = events[index]
    if (lastEvent === undefined || logId === this.logId) return events.slice(index + 1)
    const sinceMs = lastEvent.timeMs - OVERLAP_MS
    return events.filter(({ timeMs }, i) => i > index || (i < index && timeMs >= sinceMs))
  }
}
