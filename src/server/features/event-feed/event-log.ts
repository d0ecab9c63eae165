import { BoundedMap } from '../../../std/bounded-map.ts'
import type { PikoEvent } from '../../events/event.ts'
import { interleave } from '../../events/interleave.ts'

/** How many events a node remembers: those of a restart in which 2,000 tunnels come back. */
export const EVENTS_MAX = 5_000

/** Nodes hear events of the same moment in different orders; no further apart than this. */
const OVERLAP_MS = 10_000

/**
 * The last events of the whole cluster, as this node heard them. Readers that connect again
 * continue at the position of the last event that they got.
 */
export class EventLog {
  /** Distinguishes the order of this log from that of other nodes and earlier processes. */
  private readonly name: string
  /** By id, oldest first. */
  private readonly events: BoundedMap<string, PikoEvent>

  constructor(name: string, eventsMax = EVENTS_MAX) {
    this.name = name
    this.events = new BoundedMap(eventsMax)
  }

  has(id: string): boolean {
    return this.events.has(id)
  }

  add(event: PikoEvent): void {
    this.events.set(event.id, event)
  }

  /** Adds what this node has missed, at its place in time. */
  addMissed(events: readonly PikoEvent[]): void {
    const missed = events.filter(({ id }) => !this.has(id))
    const all = interleave(this.all(), missed, ({ timeMs }) => timeMs)
    this.events.clear()
    for (const event of all) this.events.set(event.id, event)
  }

  /** Oldest first. */
  all(): readonly PikoEvent[] {
    return [...this.events.values()]
  }

  positionOf({ id }: Pick<PikoEvent, 'id'>): string {
    return `${id}.${this.name}`
  }

  /** The position after which everything is new. */
  get end(): string {
    return this.positionOf(this.all().at(-1) ?? { id: '' })
  }

  /**
   * The events after a position, oldest first. After a position in the log of another node, or an
   * id alone, a few may come that the reader knows, so that none is missing. All events come if
   * that one is no longer remembered.
   */
  after(position: string): readonly PikoEvent[] {
    const [id, name] = position.split('.')
    const events = this.all()
    const index = events.findIndex((event) => event.id === id)
    const last = events[index]
    if (last === undefined || name === this.name) return events.slice(index + 1)
    const sinceMs = last.timeMs - OVERLAP_MS
    return events.filter(({ timeMs }, i) => i > index || (i < index && timeMs >= sinceMs))
  }
}
