import { PeerLists, type PeerListsOptions, type PeerListsParts } from '../../rpc/peer-lists.ts'
import type { EventBus } from '../../events/event-bus.ts'
import { type PikoEvent, parseEvent } from '../../events/event.ts'
import type { EventLog } from './event-log.ts'

interface EventSharingOptions extends PeerListsParts, Pick<PeerListsOptions, 'met'> {
  readonly bus: EventBus
  readonly log: EventLog
}

/**
 * Broadcasts this node's events to all peers, so that every node has the events of the whole
 * cluster.
 */
export class EventSharing {
  readonly shared: PeerLists<PikoEvent>
  private readonly log: EventLog
  /**
   * The IDs of events that were added to the log by a sync but never delivered on the bus. They are
   * delivered if the broadcast from their node still arrives.
   */
  private readonly unheard = new Set<string>()
  /** Buffers local events until `start` is called. Undefined afterwards. */
  private early: PikoEvent[] | undefined = []

  constructor({ bus, log, ...options }: EventSharingOptions) {
    this.log = log
    const received = (message: unknown) => {
      const event = parseEvent(message)
      if (event === undefined) return
      // Deduplicate by ID: two nodes that report the same change use the same ID.
      if (this.unheard.delete(event.id) || !log.has(event.id)) bus.deliver(event)
    }
    this.shared = new PeerLists({
      ...options,
      news: { name: 'events', received },
      digest: { name: 'event-log-digest', ids: () => log.all().map(({ id }) => id) },
      lists: [{ name: 'event-log', items: () => log.all(), merge: (sent) => this.addMissed(sent) }],
    })
    bus.subscribe((event) => {
      log.add(event)
      if (event.nodeId !== bus.nodeId) return
      if (this.early === undefined) this.shared.news.send(event)
      else this.early.push(event)
    })
  }

  /** Starts broadcasting. Call it once this node knows its peers. */
  start(): void {
    for (const event of this.early ?? []) this.shared.news.send(event)
    this.early = undefined
  }

  private addMissed(sent: readonly unknown[]): void {
    const { log } = this
    const missed = sent.flatMap((one) => parseEvent(one) ?? []).filter(({ id }) => !log.has(id))
    log.addMissed(missed)
    for (const { id } of missed) this.unheard.add(id)
    for (const id of this.unheard) if (!log.has(id)) this.unheard.delete(id)
  }
}
