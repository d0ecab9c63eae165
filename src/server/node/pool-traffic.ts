import { setTimeout as wait } from 'node:timers/promises'
import { findChangedSettings } from '#io/config/reload/changed-settings.ts'
import { SecretText } from '#io/config/schema/secret-text.ts'
import { MergedMetrics } from '#io/metrics/merged-metrics.ts'
import { serializeSettings } from '#io/workers/serialize-settings.ts'
import { resolveBufferedBytesMax } from '../ingress/limits/settings.ts'
import type { Membership } from '../cluster/membership/membership.ts'
import { serverConfig, type ServerConfig } from '../settings.ts'
import type { SheddableUpstreams, NodeTunnels } from '../tunnels/rebalancing/rebalancer.ts'
import type { NodeRedialRequest } from '../tunnels/tunnel-set.ts'
import type { HandshakeObservations } from '../tunnels/rebalancing/upstream-demand.ts'
import type { ShutdownOptions } from './workers/drain-steps.ts'
import type { WorkerPool } from './workers/worker-pool.ts'
import { NodeTraffic, type Traffic, type TrafficLoad } from './node-traffic.ts'
import type { ProcessComponents } from './process-components.ts'
import type { ServingDrainLimits } from '#io/net/loop/serving-drain.ts'
import type { EndpointRoute } from '../tunnels/advertising/restart-holds.ts'

/**
 * Controls the traffic of a node that runs worker processes. `local` controls the primary process,
 * which only accepts connections.
 */
export class PoolTraffic implements Traffic {
  private readonly localTraffic: NodeTraffic
  private readonly pool: WorkerPool
  private readonly components: ProcessComponents
  private readonly membership: Membership
  private config: ServerConfig
  private isDraining = false

  constructor(components: ProcessComponents, pool: WorkerPool, membership: Membership) {
    this.localTraffic = new NodeTraffic(components)
    this.pool = pool
    this.components = components
    this.membership = membership
    this.config = components.config
    const mergedMetrics = new MergedMetrics(
      async () => pool.workers.metrics(),
      ({ node_id: id }) => id !== undefined && components.table.node(String(id)) === undefined,
    )
    pool.onWorkerRetire(async () => mergedMetrics.update())
    pool.onWorkerExit((id) => mergedMetrics.onProcessExited(id))
    components.metrics.withProcesses(mergedMetrics)
    components.metrics.watchQueues('worker', () => [pool.dispatcher.queue])
  }

  async start(): Promise<void> {
    const { pool, membership } = this
    const { nodeId, events, limits, ticketSecret, records, relays } = this.components
    records.subscribe((changedRecords) => pool.workers.notify('recordsChanged', changedRecords))
    await pool.start({
      nodeId,
      ticketSecret,
      events,
      limits,
      calls: relays.calls,
      announcer: membership,
      settings: () => this.serializeWorkerSettings(this.config),
      isDraining: () => this.isDraining,
      graceMs: () => this.config.gracePeriodMs,
      records: () => records.all(),
      onSyncStream: (socket) => membership.acceptSync(socket),
    })
  }

  get load(): TrafficLoad {
    const { requests, streams } = this.pool.workers.load
    return { requests, streams }
  }

  /**
   * Applies a new configuration to all workers. If a worker cannot start with the new settings,
   * rejects and changes nothing.
   */
  async reload(config: ServerConfig, { isStopping = false } = {}): Promise<void> {
    const changes = findChangedSettings(serverConfig, this.config, config)
    const needsNewWorkers = changes.some(({ reload }) => reload === 'workers')
    if (needsNewWorkers && !isStopping) {
      await this.pool.startCanary(this.serializeWorkerSettings(config))
      this.components.tls.reconfigure(config)
    }
    this.localTraffic.reload(config)
    this.config = config
    await this.pool.workers.request('reload', this.serializeWorkerSettings(config))
    if (!isStopping) void this.pool.replaceOutdatedWorkers()
  }

  async holdEndpoints(routes: readonly EndpointRoute[]): Promise<void> {
    await this.pool.workers.request('holdEndpoints', routes)
  }

  async waitForExistingWork(limits: ServingDrainLimits): Promise<void> {
    // A hung worker must not extend the grace period.
    const expired = wait(limits.gracePeriodMs, undefined, { ref: false })
    await Promise.race([this.pool.workers.request('waitForExistingWork', limits), expired])
  }

  startFinalDrain(): void {
    this.pool.workers.notify('startFinalDrain', undefined)
  }

  startDraining(): void {
    this.isDraining = true
    this.localTraffic.startDraining()
    this.pool.workers.notify('startDraining', undefined)
  }

  stopDraining(): void {
    this.isDraining = false
    this.localTraffic.stopDraining()
    this.pool.workers.notify('stopDraining', undefined)
  }

  migrateListeners(options: ShutdownOptions): void {
    this.pool.workers.notify('migrateListeners', options)
  }

  async finishRequests(): Promise<void> {
    this.pool.beginShutdown()
    await Promise.all([
      this.localTraffic.finishRequests(),
      this.pool.workers.request('finishRequests', undefined),
    ])
  }

  async drainTunnels(options: ShutdownOptions): Promise<void> {
    await this.pool.workers.request('drainTunnels', options)
  }

  abort(): void {
    this.localTraffic.abort()
    this.pool.abort()
  }

  async close(): Promise<void> {
    await this.pool.workers.request('close', undefined)
    await this.localTraffic.close()
  }

  async end(): Promise<void> {
    await this.localTraffic.end()
    await this.pool.end()
  }

  private serializeWorkerSettings(config: ServerConfig): object {
    const { logger } = this.components
    return serializeSettings(deriveWorkerSettings(config, this.pool.count, logger.isText))
  }
}

/** Aggregates the tunnels of all workers. The counts can be up to one second stale. */
export class PoolTunnels implements NodeTunnels {
  private readonly pool: WorkerPool

  constructor(pool: WorkerPool) {
    this.pool = pool
  }

  get count(): number {
    return this.pool.workers.load.tunnels
  }

  get activeCount(): number {
    return this.pool.workers.load.stayingTunnels
  }

  get workers(): SheddableUpstreams[] {
    const activeWorkers = [...this.pool.workers.all()].filter(({ isRetiring }) => !isRetiring)
    return activeWorkers.map(({ load, process }) => ({
      activeCount: load.stayingTunnels,
      redial: (request) => process.channel.notify('redial', request),
    }))
  }

  redial(request: NodeRedialRequest): void {
    if (request.reason === 'node-drains') return this.pool.workers.notify('redial', request)
    for (const [{ process }, count] of this.pool.workers.apportion(request.count)) {
      process.channel.notify('redial', { ...request, count })
    }
  }
}

/** Aggregates the workers' listener reconnection state for the rebalancer. */
export class PoolListeners implements HandshakeObservations {
  private readonly pool: WorkerPool

  constructor(pool: WorkerPool) {
    this.pool = pool
  }

  get hasStuckListener(): boolean {
    return this.pool.workers.load.hasStuckListener
  }

  get lastReplacementAtMs(): number {
    return performance.now() - this.pool.workers.load.movedHereAgoMs
  }
}

/**
 * Derives the settings for one of `count` workers. Limits enforced by the primary process are
 * disabled in the worker, and other node-wide limits are divided among the workers. `isTextLog` is
 * whether the node logs in text format.
 */
export function deriveWorkerSettings(
  config: ServerConfig,
  count: number,
  isTextLog: boolean,
): ServerConfig {
  const { proxy, upstream, cluster, limits, log } = config
  const dividePerWorker = (limit: number): number => Math.ceil(limit / count)
  return {
    ...config,
    proxy: { ...proxy, limits: { ...proxy.limits, maxConnections: 0 } },
    upstream: {
      ...upstream,
      limits: {
        ...upstream.limits,
        // If the proxy port is shared, workers enforce this limit, because the primary process
        // cannot tell which connections are tunnels.
        maxConnections: upstream.shareProxyPort
          ? dividePerWorker(upstream.limits.maxConnections)
          : 0,
        maxTunnels: dividePerWorker(upstream.limits.maxTunnels),
      },
    },
    cluster: {
      ...cluster,
      gossip: { ...cluster.gossip, maxConnections: dividePerWorker(cluster.gossip.maxConnections) },
    },
    limits: {
      ...limits,
      maxBufferedBytes: dividePerWorker(resolveBufferedBytesMax(limits.maxBufferedBytes)),
    },
    log: { ...log, format: isTextLog ? 'text' : 'json' },
    // Only the primary process persists the node's state.
    stateDir: '',
    stateUrl: new SecretText(''),
  }
}
