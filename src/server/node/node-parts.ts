import type { ValueSources } from '../../config/schema/settled-values.ts'
import type { Logger } from '../../log/logger.ts'
import { MergedMetrics } from '../../metrics/merged-metrics.ts'
import type { Metrics } from '../../metrics/metrics.ts'
import { TcpTransport } from '../../mux/tcp-transport.ts'
import { buildAdmin } from './admin-parts.ts'
import { EffectiveConfig } from './effective-config.ts'
import { measureCluster } from '../peers/cluster-metrics.ts'
import { ClusterStatus } from '../peers/cluster-status.ts'
import { StreamKind } from '../peers/gossip-port.ts'
import { Membership } from '../peers/membership.ts'
import { NodeDrain } from './node-drain.ts'
import { NodeEvents } from './node-events.ts'
import { buildFoundation, type Foundation, type NodeProcesses } from './node-foundation.ts'
import { buildRecords, type NodeRecords } from './node-records.ts'
import { buildUsage } from './node-usage.ts'
import { NodeTraffic, type Traffic } from './node-traffic.ts'
import { PoolListeners, PoolTraffic, PoolTunnels } from './pool-traffic.ts'
import { RequestTap } from '../features/inspector/request-tap.ts'
import { buildProxy } from './proxy-parts.ts'
import type { ProxyPort } from '../proxy/proxy-port.ts'
import { buildRouting, connectRouting, type Routing } from './routing-parts.ts'
import type { ServerConfig } from '../settings.ts'
import { buildNotices, buildTunnels } from './tunnel-parts.ts'
import { Rebalancer } from '../tunnels/rebalancer.ts'
import type { WorkerPool } from '../workers/worker-pool.ts'

/** A node that is built, with nothing open yet. */
export type NodeParts = ReturnType<typeof buildNode>

/**
 * Builds a node from the bottom up: each part is given the parts that it calls, which exist
 * already.
 *
 *     foundation   metrics, TLS, keys, limits, the turn of the event loop
 *     routing      registry, gossip port, relay sessions, routing table, router
 *     cluster      upstream port, membership
 *     the rest     admin port, rebalancer, proxy port
 *
 * The events of a lower part that a higher one handles are connected last. With a `pool`, its
 * workers serve clients and listeners; the ports of this process only accept for them.
 */
export function buildNode(
  config: ServerConfig,
  logger: Logger,
  valueSources: ValueSources = new Map(),
  pool?: WorkerPool,
) {
  const foundation = buildFoundation(config, logger, processesOf(pool))
  const routing = buildRouting(foundation)
  const cluster = buildCluster(foundation, routing, pool)
  connectRouting({ ...routing, ...cluster }, cluster.membership)
  connectGossip({ ...routing, ...cluster })
  const shared = buildRecords({ ...foundation, ...routing, ...cluster })
  const parts = { ...foundation, ...routing, ...cluster, ...shared }
  const configuration = new EffectiveConfig(foundation.nodeId, config, {
    valueSources,
    hasWorkers: pool !== undefined,
  })
  const requestTap = new RequestTap(foundation.nodeId)
  const { proxy, telemetry, retryAllowance } = buildProxy(foundation, routing, {
    requestTap,
    recorder: shared.recorder,
  })
  const { metrics, tls, authentication, webPages, nodeId, tracing, limits } = foundation
  const { gossipPort, relays, table, registry, router, calls, hosts } = routing
  const watchedEvents = new NodeEvents({
    config,
    bus: foundation.events,
    table,
    membership: cluster.membership,
    calls,
    tls,
    metrics,
    logger: logger.child('events'),
  })
  const admin = buildAdmin({
    ...parts,
    proxy,
    configuration,
    requestTap,
    telemetry,
    retryAllowance,
    eventView: watchedEvents.view,
  })
  const served = buildTraffic({ foundation, routing, cluster, shared, proxy }, pool)
  return {
    nodeId,
    configuration,
    metrics,
    tls,
    authentication,
    webPages,
    tracing,
    limits,
    events: foundation.events,
    watchedEvents,
    registry,
    gossipPort,
    relays,
    table,
    router,
    calls,
    hosts,
    records: shared.records,
    ...cluster,
    admin,
    ...served,
    drain: new NodeDrain({ ...parts, ...served, admin, logger: logger.child('upstream') }),
    proxy,
  }
}

type Cluster = ReturnType<typeof buildCluster>

/** The tunnels to this node, and its membership in the cluster. */
function buildCluster(foundation: Foundation, routing: Routing, pool: WorkerPool | undefined) {
  const { nodeId, config, logger, metrics } = foundation
  const { gossipPort, relays, table, router } = routing
  const { upstream, placement, claimedHosts } = buildTunnels(foundation, routing, (host, key) =>
    membership.advertiseHost(host, key),
  )
  const membership: Membership = new Membership({
    nodeId,
    config: config.cluster,
    port: gossipPort,
    table,
    logger: logger.child('gossip'),
    appeared: (routeKey) => router.appeared(routeKey),
    hostClaimed: (host) => claimedHosts.check(host),
    opened: () => upstream.tunnels.redial({ reason: 'peer-joined' }),
    gone: (id) => relays.drop(id),
    changed: pool && ((event) => pool.peerChanged(event)),
  })
  const status = new ClusterStatus(table, membership)
  measureCluster(metrics, { status, membership, gossipPort })
  const tunnels = pool === undefined ? upstream.tunnels : new PoolTunnels(pool)
  const rebalancer = new Rebalancer({
    config: config.upstream.rebalance,
    table,
    upstreams: tunnels,
    listeners: pool === undefined ? placement : new PoolListeners(pool),
    advertise: (key, value) => membership.advertise(key, value),
    logger: logger.child('upstream'),
  })
  const notices = buildNotices(foundation, routing, membership)
  return { upstream, tunnels, membership, status, rebalancer, ...notices }
}

interface TrafficParts {
  readonly foundation: Foundation
  readonly routing: Routing
  readonly cluster: Cluster
  readonly shared: NodeRecords
  readonly proxy: ProxyPort
}

/** What serves, this process or its workers, and what keeps count of the use. */
function buildTraffic(parts: TrafficParts, pool: WorkerPool | undefined) {
  const { foundation, routing, cluster, shared, proxy } = parts
  const own = new NodeTraffic({ ...foundation, ...routing, ...cluster, proxy })
  const workers = pool && new PoolTraffic(own, pool, foundation)
  if (pool !== undefined) mergeMetrics(foundation.metrics, pool)
  const processes = workers && (async () => workers.usage())
  const usage = buildUsage({ ...foundation, ...routing, processes })
  const { calls } = routing.relays
  return {
    traffic: workers ?? (own as Traffic),
    usage,
    /** Resolves when the workers, if there are any, can take connections. */
    startWorkers: async () => workers?.start({ ...cluster, ...shared, usage, calls }),
  }
}

function mergeMetrics(metrics: Metrics, pool: WorkerPool): void {
  const merged = new MergedMetrics(async () => pool.workers.askEach('metrics', null))
  pool.onLeaving(async () => merged.update())
  pool.onEnded((id) => void merged.processEnded(id))
  metrics.withProcesses(merged)
}

/** Connections go to the workers, if there are any, and their results come together here. */
function processesOf(pool: WorkerPool | undefined): NodeProcesses {
  if (pool === undefined) return {}
  return { take: pool.take, merge: async (name, body, own) => pool.merge(name, body, own) }
}

/** Datagrams and streams from other nodes. None comes before the port listens. */
function connectGossip({ gossipPort, relays, membership }: Routing & Cluster): void {
  gossipPort.attach({
    packet: (from, bytes) => membership.packet(from, bytes),
    nodeAddresses: () => membership.peerAddresses(),
    stream: (kind, socket) => {
      if (kind === StreamKind.sync) membership.syncAsked(socket)
      else relays.accept(new TcpTransport(socket))
    },
  })
}
