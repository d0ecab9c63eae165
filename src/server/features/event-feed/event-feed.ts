import { randomUUID } from 'node:crypto'
import { SYSTEM_TIMERS } from '../../../net/loop/timers.ts'
import { shapeValidator } from '../../../std/shape.ts'
import { CertificateWatch } from '../../certificates/certificate-watch.ts'
import { waitForLastEvents } from '../../events/last-events.ts'
import { definePrimaryFeature, type NodeServices } from '../feature.ts'
import { SavedState } from '../saved-state.ts'
import type { LastEvent } from './cluster-changes.ts'
import { ClusterEvents } from './cluster-events.ts'
import { EventLog } from './event-log.ts'
import { EVENT_OPERATIONS } from './event-operations.ts'
import { EventSharing } from './event-sharing.ts'
import { EventView } from './event-view.ts'

/** How often the node checks for peers that it has not synced with. */
const SYNC_CHECK_INTERVAL_MS = 500

/**
 * Makes the events of the whole cluster available through every node's admin API.
 *
 *     sources ─▶ bus ─┬─▶ log                keeps the most recent events
 *                ▲    └─▶ peers              send their own events to this bus
 *                └────────────┘
 */
export const eventFeed = definePrimaryFeature({
  operations: EVENT_OPERATIONS,
  build: ({ config, events: bus, table, calls, logger }, primary) => {
    const { order, isIsolated } = primary
    const log = new EventLog(randomUUID().slice(0, 8))
    const onPeerDiscovered = async (nodeId: string): Promise<void> => {
      await cluster.syncFromPeer(nodeId)
      savedEvents.state.markChanged()
    }
    const sharing = new EventSharing({
      calls,
      order,
      timers: SYSTEM_TIMERS,
      bus,
      log,
      beforeRead: onPeerDiscovered,
    })
    const { peerLists } = sharing
    const cluster = new ClusterEvents({
      table,
      bus,
      calls,
      order,
      isIsolated,
      hasUnsyncedPeer: () => peerLists.isBehind,
      settleMs: config.events.settleMs,
    })
    const certificates = new CertificateWatch(bus, primary.certificates, (id) => log.has(id))
    const savedEvents = new SavedOnlineEvents({ config, events: bus, logger }, () =>
      cluster.getOnlineEvents(),
    )
    let timer: NodeJS.Timeout | undefined
    return {
      view: new EventView(bus, log),
      handlers: [...peerLists.handlers, cluster.handler],
      load: async () => savedEvents.load(),
      start: async () => {
        timer = setInterval(() => void peerLists.tick(), SYNC_CHECK_INTERVAL_MS).unref()
        await cluster.start(savedEvents.loadedEvents)
        savedEvents.state.markChanged()
        sharing.start()
        certificates.start()
        void peerLists.tick()
      },
      flush: async () => {
        await waitForLastEvents(() => !peerLists.updates.isBusy)
        await savedEvents.state.close()
      },
      close: () => {
        clearInterval(timer)
        cluster.close()
        certificates.stop()
      },
    }
  },
})

const parseSavedEvent = shapeValidator({ name: 'text', id: 'text' })

/**
 * Persists the last `endpoint.online` events in `state_dir`, so that they are not emitted again
 * after a restart.
 */
class SavedOnlineEvents {
  /** The events that were loaded from the state file at startup. */
  loadedEvents: readonly LastEvent[] = []
  readonly state: SavedState

  /** `getOnlineEvents` returns undefined until the node has started emitting events. */
  constructor(
    { config, events, logger }: Pick<NodeServices, 'config' | 'events' | 'logger'>,
    getOnlineEvents: () => readonly LastEvent[] | undefined,
  ) {
    this.state = new SavedState({
      stateDir: config.stateDir,
      name: 'online-endpoints.json',
      logger: logger.child('events'),
      content: () => ({
        online: (getOnlineEvents() ?? this.loadedEvents).map(({ name, id }) => ({ name, id })),
      }),
    })
    events.subscribe(({ type }) => {
      if (type.startsWith('endpoint.')) this.state.markChanged()
    })
  }

  async load(): Promise<void> {
    const { online } = await this.state.load()
    this.loadedEvents = (Array.isArray(online) ? online : [])
      .flatMap((entry) => parseSavedEvent(entry) ?? [])
      .map(({ name, id }) => ({ kind: 'endpoint', name, type: 'endpoint.online', id }))
  }
}
