import { randomUUID } from 'node:crypto'
import { CertificateWatch } from '../../certificates/certificate-watch.ts'
import { lastEventsSent } from '../../events/last-events.ts'
import { definePrimaryFeature } from '../feature.ts'
import { ClusterEvents } from './cluster-events.ts'
import { EventLog } from './event-log.ts'
import { EVENT_OPERATIONS } from './event-operations.ts'
import { EventSharing } from './event-sharing.ts'
import { EventView } from './event-view.ts'

/**
 * Gives every node the events of the whole cluster, for readers of the API.
 *
 *     sources ─▶ bus ─┬─▶ log                the last events
 *                ▲    └─▶ other nodes        and theirs come back the same way
 *                └────────────┘
 */
export const eventFeed = definePrimaryFeature({
  operations: EVENT_OPERATIONS,
  build: ({ config, events: bus, table, calls, tls }, { order, isDeaf }) => {
    const log = new EventLog(randomUUID().slice(0, 8))
    const sharing = new EventSharing({ calls, order, bus, log })
    const cluster = new ClusterEvents({
      table,
      bus,
      calls,
      order,
      isDeaf,
      settleMs: config.events.settleMs,
    })
    const certificates = new CertificateWatch(bus, () => tls.expiries())
    return {
      view: new EventView(bus, log),
      handlers: [...sharing.handlers, cluster.handler],
      start: async () => {
        await cluster.begin()
        sharing.start()
        certificates.start()
        const [oldest] = order.peers()
        if (oldest !== undefined) await sharing.catchUp(oldest)
      },
      flush: async () => lastEventsSent(() => !sharing.isBusy),
      close: () => {
        cluster.close()
        certificates.stop()
      },
    }
  },
})
