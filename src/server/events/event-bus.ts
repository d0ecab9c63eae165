import { createHash } from 'node:crypto'
import { SYSTEM_TIMERS, type Timers } from '../../net/loop/timers.ts'
import { serialOf, type NewEvent, type PikoEvent } from './event.ts'

export type EventHandler = (event: PikoEvent) => void

const ID_CHARACTERS = 22

/** The id of an event: the same for the same `parts`, on every node. */
export function eventId(...parts: readonly string[]): string {
  const hash = createHash('sha256').update(JSON.stringify(parts)).digest('base64url')
  return `evt_${hash.slice(0, ID_CHARACTERS)}`
}

/**
 * The events of this node, from the parts that report them to the parts that show or send them.
 * Both happen within the same call; a handler must not throw.
 */
export class EventBus {
  readonly nodeId: string
  private readonly handlers = new Set<EventHandler>()
  /** Distinguishes the events of this process from those of earlier ones with its node id. */
  private readonly startedMs: number
  private readonly timers: Timers
  private count = 0
  private serial = 0

  constructor(nodeId: string, timers = SYSTEM_TIMERS) {
    this.nodeId = nodeId
    this.timers = timers
    this.startedMs = timers.dateMs()
  }

  emit({ type, subject, tenantId = '', data = {}, id }: NewEvent): PikoEvent {
    const timeMs = this.timers.dateMs()
    this.serial = Math.max(this.serial + 1, serialOf({ timeMs }))
    const event: PikoEvent = {
      id: id ?? this.nextId(),
      type,
      timeMs,
      subject,
      tenantId,
      nodeId: this.nodeId,
      serial: this.serial,
      data,
    }
    this.deliver(event)
    return event
  }

  /** Hands an event, also one of another node, to the handlers. */
  deliver(event: PikoEvent): void {
    for (const handler of this.handlers) handler(event)
  }

  /** The returned call ends the subscription. */
  subscribe(handler: EventHandler): () => void {
    this.handlers.add(handler)
    return () => this.handlers.delete(handler)
  }

  private nextId(): string {
    this.count += 1
    return eventId(this.nodeId, String(this.startedMs), String(this.count))
  }
}
