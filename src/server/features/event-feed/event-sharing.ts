import type { CallHandler } from '../../calls/call.ts'
import type { EventBus } from '../../events/event-bus.ts'
import { type PikoEvent, parseEvent } from '../../events/event.ts'
import type { EventLog } from './event-log.ts'
import { PeerFeed, type PeerFeedOptions } from '../../calls/peer-feed.ts'
import { defineListCall, listHandler, readList } from '../../calls/peer-pages.ts'

const LOG_CALL = defineListCall('event-log')

export interface EventSharingOptions extends Pick<PeerFeedOptions, 'calls' | 'order'> {
  readonly bus: EventBus
  readonly log: EventLog
}

/** Shares the events of this node with all others, so that each node shows those of the cluster. */
export class EventSharing {
  readonly handlers: readonly CallHandler[]
  private readonly options: EventSharingOptions
  private readonly feed: PeerFeed<PikoEvent>
  /** Events of this node from before `start`; undefined after it. */
  private early: PikoEvent[] | undefined = []

  constructor(options: EventSharingOptions) {
    const { bus, log } = options
    this.options = options
    this.feed = new PeerFeed({
      ...options,
      name: 'events',
      received: (message) => {
        const event = parseEvent(message)
        // Two nodes that report the same change give it the same id.
        if (event !== undefined && !log.has(event.id)) bus.deliver(event)
      },
    })
    this.handlers = [this.feed.handler, listHandler(LOG_CALL, () => log.all())]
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
    const events = await readList(calls, nodeId, LOG_CALL).catch(() => undefined)
    log.addEarlier((events ?? []).map(parseEvent).filter((event) => event !== undefined))
  }

  /** Whether other nodes have not received all events yet. */
  get isBusy(): boolean {
    return this.feed.isBusy
  }
}
