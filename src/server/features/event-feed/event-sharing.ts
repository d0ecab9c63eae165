import type { EventBus } from '../../events/event-bus.ts'
import { EVENT_TYPES, type EventData, type EventType, type PikoEvent } from '../../events/event.ts'
import type { EventLog } from './event-log.ts'
import { PeerFeed, type PeerFeedOptions } from '../../calls/peer-feed.ts'
import { offerPages, readPages } from '../../calls/peer-pages.ts'

const LOG_CALL = 'event-log'

export interface EventSharingOptions extends Pick<
  PeerFeedOptions,
  'calls' | 'peers' | 'mayReturn'
> {
  readonly bus: EventBus
  readonly log: EventLog
}

/** Shares the events of this node with all others, so that each node shows those of the cluster. */
export class EventSharing {
  private readonly options: EventSharingOptions
  private readonly feed: PeerFeed<PikoEvent>
  /** Events of this node from before `start`; undefined after it. */
  private early: PikoEvent[] | undefined = []

  constructor(options: EventSharingOptions) {
    const { bus, log, calls } = options
    this.options = options
    offerPages(calls, LOG_CALL, () => log.all())
    this.feed = new PeerFeed({
      ...options,
      name: 'events',
      received: (message) => {
        const event = parseEvent(message)
        // Two nodes that report the same change give it the same id.
        if (event !== undefined && !log.has(event.id)) bus.deliver(event)
      },
    })
    bus.subscribe((event) => {
      log.add(event)
      if (event.nodeId !== bus.nodeId) return
      if (this.early === undefined) this.feed.send(event)
      else this.early.push(event)
    })
  }

  /** Begins to send, once this node knows the others. */
  start(): void {
    for (const event of this.early ?? []) this.feed.send(event)
    this.early = undefined
  }

  /** Reads what another node has heard before this one started. */
  async catchUp(nodeId: string): Promise<void> {
    const { calls, log } = this.options
    const list = { call: LOG_CALL, of: '' }
    const events = await readPages(calls, nodeId, list).catch(() => undefined)
    log.addEarlier((events ?? []).map(parseEvent).filter((event) => event !== undefined))
  }

  /** Whether other nodes have not received all events yet. */
  get isBusy(): boolean {
    return this.feed.isBusy
  }
}

/** An event as another node sent it; undefined if malformed or of a type that this build lacks. */
export function parseEvent(value: unknown): PikoEvent | undefined {
  if (typeof value !== 'object' || value === null) return undefined
  const { id, type, timeMs, subject, tenantId, nodeId, data } = value as Record<string, unknown>
  const texts = [id, type, subject, tenantId, nodeId]
  if (!texts.every((text) => typeof text === 'string') || !Number.isSafeInteger(timeMs)) {
    return undefined
  }
  if (!Object.hasOwn(EVENT_TYPES, type as string) || !isRecord(data)) return undefined
  return {
    id: id as string,
    type: type as EventType,
    timeMs: timeMs as number,
    subject: subject as string,
    tenantId: tenantId as string,
    nodeId: nodeId as string,
    data,
  }
}

function isRecord(value: unknown): value is EventData {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
