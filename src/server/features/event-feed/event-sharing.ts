import {
  PeerLists,
  type PeerListsOptions,
  type PeerListsDependencies,
} from '../../cluster/rpc/peer-lists.ts'
import type { EventBus } from '../../base/events/event-bus.ts'
import { type PikoEvent, parseEvent } from '../../base/events/event.ts'
import type { EventLog } from './event-log.ts'

interface EventSharingOptions extends PeerListsDependencies, Pick<PeerListsOptions, 'beforeRead'> {
  readonly bus: EventBus
  readonly log: EventLog
}

/**
 * Broadcasts this node's events to all peers, so that every node has the events of the whole
 * cluster.
 */
export class EventSharing {
  readonly peerLists: PeerLists<PikoEvent>
  private readonly log: EventLog
  /**
   * The IDs of events that a sync added to the log without delivering them to the bus. If one
   * of these events later arrives by broadcast, the event is delivered rather than dropped as a
   * duplicate.
   */
  private readonly undeliveredIds = new Set<string>()
  /** Buffers local events until broadcasting starts. Undefined afterwards. */
  private startupBuffer: PikoEvent[] | undefined = []

  constructor({ bus, log, ...options }: EventSharingOptions) {
    this.log = log
    const onMessage = (message: unknown) => {
      const event = parseEvent(message)
      if (event === undefined) return
      // Deduplicate by event ID. If two nodes emit an event for the same change, they use the same
      // ID.
      if (this.undeliveredIds.delete(event.id) || !log.has(event.id)) bus.deliver(event)
    }
    this.peerLists = new PeerLists({
      ...options,
      updates: { name: 'events', onMessage },
      digest: { name: 'event-log-digest', getIds: () => log.all().map(({ id }) => id) },
      lists: [
        { name: 'event-log', items: () => log.all(), merge: (items) => this.addMissed(items) },
      ],
    })
    bus.subscribe((event) => {
      log.add(event)
      if (event.nodeId !== bus.nodeId) return
      if (this.startupBuffer === undefined) this.peerLists.updates.send(event)
      else this.startupBuffer.push(event)
    })
  }

  /** Starts broadcasting events. Call this once the node has discovered its peers. */
  start(): void {
    for (const event of this.startupBuffer ?? []) this.peerLists.updates.send(event)
    this.startupBuffer = undefined
  }

  private addMissed(items: readonly unknown[]): void {
    const { log } = this
    const missedEvents = items
      .flatMap((item) => parseEvent(item) ?? [])
      .filter(({ id }) => !log.has(id))
    log.addMissed(missedEvents)
    for (const { id } of missedEvents) this.undeliveredIds.add(id)
    for (const id of this.undeliveredIds) if (!log.has(id)) this.undeliveredIds.delete(id)
  }
}
