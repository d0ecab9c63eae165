import { changedSettings } from '../../config/reload/changed-settings.ts'
import { SecretText } from '../../config/schema/secret-text.ts'
import { MergedMetrics } from '../../metrics/merged-metrics.ts'
import { sendableSettings } from '../../workers/sent-settings.ts'
import { bufferedBytesMax } from '../limits/settings.ts'
import type { Membership } from '../membership/membership.ts'
import { serverConfig, type ServerConfig } from '../settings.ts'
import type { SheddingUpstreams, NodeTunnels } from '../tunnels/rebalancer.ts'
import type { NodeRedial } from '../tunnels/tunnel-set.ts'
import type { DialledListeners } from '../tunnels/upstream-demand.ts'
import type { WorkerPool } from '../workers/worker-pool.ts'
import { type Departure, NodeTraffic, type Traffic, type TrafficLoad } from './node-traffic.ts'
import type { ProcessParts } from './process-parts.ts'

/**
 * Controls the traffic of a node with workers. `local` is the primary process, which only accepts
 * connections.
 */
export class PoolTraffic implements Traffic {
  private readonly own: NodeTraffic
  private readonly pool: WorkerPool
  private readonly parts: ProcessParts
  private readonly membership: Membership
  private config: ServerConfig
  private isLeaving = false

  constructor(parts: ProcessParts, pool: WorkerPool, membership: Membership) {
    this.own = new NodeTraffic(parts)
    this.pool = pool
    this.parts = parts
    this.membership = membership
    this.config = parts.config
    const merged = new MergedMetrics(async () => pool.workers.metrics())
    pool.onLeaving(async () => merged.update())
    pool.onEnded((id) => merged.processEnded(id))
    parts.metrics.withProcesses(merged)
  }

  async start(): Promise<void> {
    const { pool, membership } = this
    const { nodeId, events, limits, ticketSecret, records, relays } = this.parts
    records.follow((changed) => pool.workers.tell('recordsChanged', changed))
    await pool.start({
      nodeId,
      ticketSecret,
      events,
      limits,
      calls: relays.calls,
      announcer: membership,
      settings: () => this.settingsOf(this.config),
      isLeaving: () => this.isLeaving,
      graceMs: () => this.config.gracePeriodMs,
      records: () => records.all(),
      syncAsked: (socket) => membership.syncAsked(socket),
    })
  }

  get load(): TrafficLoad {
    const { requests, streams } = this.pool.workers.load
    return { requests, streams }
  }

  /** Rejects, leaving everything unchanged, if a worker cannot start with the new settings. */
  async reload(config: ServerConfig): Promise<void> {
    const changed = changedSettings(serverConfig, this.config, config)
    const needsNewWorkers = changed.some(({ reload }) => reload === 'workers')
    if (needsNewWorkers) {
      await this.pool.tryOut(this.settingsOf(config))
      this.parts.tls.replace(config)
    }
    this.own.reload(config)
    this.config = config
    await this.pool.workers.ask('reload', this.settingsOf(config))
    void this.pool.replaceOld()
  }

  leave(): void {
    this.isLeaving = true
    this.own.leave()
    this.pool.workers.tell('leave', null)
  }

  stay(): void {
    this.isLeaving = false
    this.own.stay()
    this.pool.workers.tell('stay', null)
  }

  moveListeners(departure: Departure): void {
    this.pool.workers.tell('moveListeners', departure)
  }

  async finishRequests(): Promise<void> {
    this.pool.leave()
    await Promise.all([this.own.finishRequests(), this.pool.workers.ask('finishRequests', null)])
  }

  async sendListenersAway(departure: Departure): Promise<void> {
    await this.pool.workers.ask('sendListenersAway', departure)
  }

  cut(): void {
    this.own.cut()
    this.pool.cut()
  }

  async close(): Promise<void> {
    await this.pool.workers.ask('close', null)
    await this.own.close()
  }

  async end(): Promise<void> {
    await this.own.end()
    await this.pool.end()
  }

  private settingsOf(config: ServerConfig): object {
    const { logger } = this.parts
    return sendableSettings(workerSettings(config, this.pool.count, logger.isText))
  }
}

/** The tunnels of all workers. The counts are up to one second old. */
export class PoolTunnels implements NodeTunnels {
  private readonly pool: WorkerPool

  constructor(pool: WorkerPool) {
    this.pool = pool
  }

  get count(): number {
    return this.pool.workers.load.tunnels
  }

  get stayingCount(): number {
    return this.pool.workers.load.stayingTunnels
  }

  get workers(): SheddingUpstreams[] {
    const serving = [...this.pool.workers.all()].filter(({ isRetiring }) => !isRetiring)
    return serving.map(({ load, process }) => ({
      stayingCount: load.stayingTunnels,
      redial: (why) => process.channel.tell('redial', why),
    }))
  }

  redial(why: NodeRedial): void {
    if (why.reason === 'node-drains') return this.pool.workers.tell('redial', why)
    for (const [{ process }, count] of this.pool.workers.portions(why.count)) {
      process.channel.tell('redial', { ...why, count })
    }
  }
}

/** Aggregates the listener dial state of all workers. */
export class PoolListeners implements DialledListeners {
  private readonly pool: WorkerPool

  constructor(pool: WorkerPool) {
    this.pool = pool
  }

  get hasStuckListener(): boolean {
    return this.pool.workers.load.hasStuckListener
  }

  get movedHereMs(): number {
    return performance.now() - this.pool.workers.load.movedHereAgoMs
  }
}

/**
 * Derives the settings for one of `count` workers. Limits enforced by the primary process are
 * disabled in the worker, and other node-wide limits are divided among the workers. `isText` is
 * whether the node logs in text format.
 */
export function workerSettings(config: ServerConfig, count: number, isText: boolean): ServerConfig {
  const { proxy, upstream, cluster, limits, log } = config
  const share = (limit: number): number => Math.ceil(limit / count)
  return {
    ...config,
    proxy: { ...proxy, limits: { ...proxy.limits, maxConnections: 0 } },
    upstream: {
      ...upstream,
      limits: {
        ...upstream.limits,
        // The primary process cannot tell which proxy port connections are tunnels.
        maxConnections: upstream.shareProxyPort ? share(upstream.limits.maxConnections) : 0,
        maxTunnels: share(upstream.limits.maxTunnels),
      },
    },
    cluster: {
      ...cluster,
      gossip: { ...cluster.gossip, maxConnections: share(cluster.gossip.maxConnections) },
    },
    limits: { ...limits, maxBufferedBytes: share(bufferedBytesMax(limits.maxBufferedBytes)) },
    log: { ...log, format: isText ? 'text' : 'json' },
    // Only the primary process persists the node's state.
    stateDir: '',
    stateUrl: new SecretText(''),
  }
}
