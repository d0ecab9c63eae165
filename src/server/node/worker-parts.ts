import type { ClusterTable } from '../../cluster/cluster-table.ts'
import type { Logger } from '../../log/logger.ts'
import { buildTrafficViews } from './admin-parts.ts'
import { buildFoundation, type NodeProcesses } from './node-foundation.ts'
import { buildRecords } from './node-records.ts'
import { NodeTraffic } from './node-traffic.ts'
import type { Announcer } from '../peers/membership.ts'
import { MembershipEvents } from '../peers/membership-events.ts'
import { RequestTap } from '../features/inspector/request-tap.ts'
import { buildProxy } from './proxy-parts.ts'
import { buildRouting, connectRouting } from './routing-parts.ts'
import type { ServerConfig } from '../settings.ts'
import { buildNotices, buildTunnels } from './tunnel-parts.ts'

export type WorkerParts = ReturnType<typeof buildWorker>

/** What a worker has of the primary process. */
export interface PrimaryLinks extends NodeProcesses {
  /** Tells the cluster of what this worker has. */
  readonly announcerFor: (table: ClusterTable) => Announcer
}

/**
 * Builds a worker of a node: the parts that requests go through. Membership, records, events and
 * the admin port are in the primary process (node-parts.ts).
 */
export function buildWorker(config: ServerConfig, logger: Logger, primary: PrimaryLinks) {
  const foundation = buildFoundation(config, logger, primary)
  const routing = buildRouting(foundation)
  const { relays, table, router } = routing
  const announcer = primary.announcerFor(table)
  const tunnels = buildTunnels(foundation, routing, (host, routeKey) =>
    announcer.advertiseHost(host, routeKey),
  )
  const notices = buildNotices(foundation, routing, announcer)
  connectRouting({ ...routing, ...notices }, announcer)
  const { upstream, claimedHosts } = tunnels
  const { records, recorder } = buildRecords({
    ...foundation,
    ...routing,
    ...notices,
    upstream,
    membership: announcer,
  })
  const requestTap = new RequestTap(foundation.nodeId)
  const proxy = buildProxy(foundation, routing, { requestTap, recorder })
  buildTrafficViews({ ...foundation, ...routing, ...proxy, upstream, requestTap })
  const debug = logger.child('gossip')
  return {
    ...foundation,
    ...routing,
    ...tunnels,
    records,
    proxy: proxy.proxy,
    traffic: new NodeTraffic({ ...foundation, ...routing, ...notices, ...proxy, upstream }),
    /** Feeds the routing table with what the primary process hears of other nodes. */
    peerEvents: new MembershipEvents({
      table,
      // The primary process logs the same.
      logger: { info: (...line) => debug.debug(...line), debug: (...line) => debug.debug(...line) },
      appeared: (routeKey) => router.appeared(routeKey),
      hostClaimed: (host) => claimedHosts.check(host),
      opened: () => upstream.tunnels.redial({ reason: 'peer-joined' }),
      gone: (id) => relays.drop(id),
    }),
  }
}
