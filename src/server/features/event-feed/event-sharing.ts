import type { CallHandler } from '../../calls/call.ts'
import type { EventBus } from '../../events/event-bus.ts'
import { type PikoEvent, parseEvent } from '../../events/event.ts'
import type { EventLog } from './event-log.ts'
import { PeerComparison } from '../../calls/peer-comparison.ts'
import { PeerFeed, type PeerFeedOptions } from '../../calls/peer-feed.ts'
import { defineListCall, listHandler, readList } from '../../calls/peer-pages.ts'

const LOG_CALL = defineListCall('event-log')

export interface EventSharingOptions extends Pick<PeerFeedOptions, 'calls' | 'order' | 'timers'> {
  readonly bus: EventBus
  readonly log: EventLog
}

/** Shares the events of this node with all others, so that each node shows those of the cluster. */
export class EventSharing {
  readonly handlers: readonly CallHandler[]
  readonly comparison: PeerComparison
  private readonly options: EventSharingOptions
  private readonly feed: PeerFeed<PikoEvent>
  /** Ids that only the log has, from catching up. The bus gets them if their node still sends. */
  private readonly unheard = new Set<string>()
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
        if (event === undefined) return
        // Two nodes that report the same change give it the same id.
        if (this.unheard.delete(event.id) || !log.has(event.id)) bus.deliver(event)
      },
    })
    this.comparison = new PeerComparison({
      ...options,
      name: 'event-log-digest',
      ids: () => log.all().map(({ id }) => id),
      catchUp: async (nodeId) => this.catchUp(nodeId),
    })
    const list = listHandler(LOG_CALL, () => log.all())
    this.handlers = [this.feed.handler, list, this.comparison.handler]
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

  /** Adds what another node has heard and this one has not. Rejects like a call. */
  async catchUp(nodeId: string): Promise<void> {
    const { calls, log } = this.options
    const sent = (await readList(calls, nodeId, LOG_CALL)) ?? []
    const missed = sent.flatMap((one) => parseEvent(one) ?? []).filter(({ id }) => !log.has(id))
    log.addMissed(missed)
    for (const { id } of missed) this.unheard.add(id)
    for (const id of this.unheard) if (!log.has(id)) this.unheard.delete(id)
  }

  /** Whether other nodes have not received all events yet. */
  get isBusy(): boolean {
    return this.feed.isBusy
  }
}
