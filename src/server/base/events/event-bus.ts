import { hash } from 'node:crypto'
import { SYSTEM_TIMERS, type Timers } from '#io/net/loop/timers.ts'
import { getSequenceNumber, type NewEvent, type PikoEvent } from './event.ts'

export type EventHandler = (event: PikoEvent) => void

const ID_LENGTH = 22

/** Derives a deterministic event id. The same `parts` give the same id on every node. */
export function deriveEventId(...parts: readonly string[]): string {
  const digest = hash('sha256', JSON.stringify(parts), 'base64url')
  return `evt_${digest.slice(0, ID_LENGTH)}`
}

/**
 * In-process publish/subscribe for this node's events. Delivery is synchronous, and handlers must
 * not throw.
 */
export class EventBus {
  readonly nodeId: string
  private readonly handlers = new Set<EventHandler>()
  /**
   * Process start time. It is hashed into event ids to keep them unique across restarts with the
   * same node id.
   */
  private readonly startedMs: number
  private readonly timers: Timers
  private generatedIdCount = 0
  private serial = 0

  constructor(nodeId: string, timers = SYSTEM_TIMERS) {
    this.nodeId = nodeId
    this.timers = timers
    this.startedMs = timers.wallClockMs()
  }

  emit({ type, subject, tenantId = '', data = {}, id }: NewEvent): PikoEvent {
    const timeMs = this.timers.wallClockMs()
    this.serial = Math.max(this.serial + 1, getSequenceNumber({ timeMs }))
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

  /** Delivers a local or remote event to all subscribers. */
  deliver(event: PikoEvent): void {
    for (const handler of this.handlers) handler(event)
  }

  /** Adds a handler and returns a function that unsubscribes it. */
  subscribe(handler: EventHandler): () => void {
    this.handlers.add(handler)
    return () => this.handlers.delete(handler)
  }

  private nextId(): string {
    this.generatedIdCount += 1
    return deriveEventId(this.nodeId, String(this.startedMs), String(this.generatedIdCount))
  }
}
