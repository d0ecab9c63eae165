import {
  type InFlightWork,
  ServingDrain,
  type ServingDrainLimits,
} from '#io/net/loop/serving-drain.ts'
import type { ServerConfig } from '../settings.ts'
import { getAgentHosts } from '../tunnels/agent-host.ts'
import type { DrainOptions } from '../tunnels/tunnel-set.ts'
import type { DrainSteps, ShutdownOptions } from './workers/drain-steps.ts'
import type { ProcessComponents } from './process-components.ts'
import type { EndpointRoute } from '../tunnels/advertising/restart-holds.ts'

/**
 * After a restart, listeners spread their dials over one millisecond per tunnel, within these
 * bounds.
 */
const REDIAL_SPREAD_MS = { min: 300, max: 5_000 } as const

/** Counts of a node's in-flight requests and streams. */
export interface TrafficLoad {
  /** Number of client requests and connections. */
  readonly requests: number
  /** Number of tunnel streams, including those relayed for other nodes' clients. */
  readonly streams: number
}

/** Controls all of a node's client and listener traffic. After the drain steps, call `end`. */
export interface Traffic extends DrainSteps {
  readonly load: TrafficLoad
  /** Starts the workers, if any. Resolves when connections can be served. */
  start?(): Promise<void>
  /** Applies the settings that can change at runtime. A stopping node starts no workers. */
  reload(config: ServerConfig, options: { readonly isStopping: boolean }): void | Promise<void>
  /** Holds requests for the endpoints that were online before this node restarted. */
  holdEndpoints(routes: readonly EndpointRoute[]): void | Promise<void>
  /**
   * Closes the relay sessions with other nodes. After this, peers can no longer send RPCs to this
   * node.
   */
  end(): Promise<void>
}

/** Controls the traffic served by this process. */
export class NodeTraffic implements Traffic {
  private readonly components: ProcessComponents
  private readonly servingDrain = new ServingDrain(() => [
    ...this.components.proxy.listWork(),
    ...this.components.upstream.activeDownloads,
    ...this.listTunnelWork(),
  ])

  constructor(components: ProcessComponents) {
    this.components = components
  }

  get load(): TrafficLoad {
    const { proxy, upstream } = this.components
    return { requests: proxy.requestCount, streams: upstream.tunnels.streamCount }
  }

  reload(config: ServerConfig): void {
    const { hosts, proxy, listenerAdvertiser, webPageGuard, limits, tls, tracing } = this.components
    this.components.forwarding.configure(config.proxy)
    this.components.exposureMonitor.reload(config)
    limits.reload(config)
    hosts.configure(config.proxy.hosts)
    this.components.agentHosts = getAgentHosts(config)
    proxy.reload(config.proxy)
    this.components.upstream.proxyTimeoutMs = config.proxy.timeoutMs
    this.components.upstream.proxies.configure(config.upstream)
    this.components.gracePeriodMs = config.gracePeriodMs
    listenerAdvertiser.configure(config.proxy)
    this.components.accessRules.configure(config.proxy.access)
    this.components.policies.invalidate()
    webPageGuard.reload(config)
    tls.reloadFiles()
    tracing?.reload(config)
    this.components.features.reload(config)
  }

  holdEndpoints(routes: readonly EndpointRoute[]): void {
    for (const route of routes) this.components.restartHolds.add(route)
  }

  async waitForExistingWork(limits: ServingDrainLimits): Promise<void> {
    const { proxy, upstream } = this.components
    proxy.reapAbandonedConnections()
    for (const tunnel of upstream.tunnels.all()) tunnel.closeWhenUnresponsive()
    await this.servingDrain.waitForExistingWork(limits)
  }

  startFinalDrain(): void {
    const { tunnels } = this.components.upstream
    const spreadMs = Math.min(Math.max(tunnels.count, REDIAL_SPREAD_MS.min), REDIAL_SPREAD_MS.max)
    for (const tunnel of tunnels.all()) tunnel.announceRestart(spreadMs)
    this.servingDrain.startFinalDrain()
  }

  startDraining(): void {
    this.components.proxy.startDraining()
    this.components.upstream.startDraining()
  }

  stopDraining(): void {
    this.components.upstream.stopDraining()
    this.components.proxy.stopDraining()
  }

  migrateListeners(options: ShutdownOptions): void {
    this.components.upstream.tunnels.redial({
      reason: 'stops-soon',
      ...this.toDrainOptions(options),
    })
  }

  async finishRequests(): Promise<void> {
    this.components.relays.prepareShutdown()
    for (const tunnel of this.components.upstream.tunnels.all()) tunnel.closeWhenUnresponsive()
    await this.components.proxy.drain()
  }

  async drainTunnels(options: ShutdownOptions): Promise<void> {
    await this.components.upstream.drain(this.toDrainOptions(options))
  }

  abort(): void {
    const { proxy, relays, upstream } = this.components
    // Closing the sockets alone would send a FIN, which can pass for the end of a response.
    for (const work of proxy.listWork()) work.abort()
    proxy.destroy()
    relays.close()
    void upstream.close()
  }

  async close(): Promise<void> {
    // No new relayed requests arrive at this point: this node has been rejecting relayed requests,
    // so its peers know that it is draining.
    await this.components.relays.drain()
    await this.components.upstream.close()
  }

  async end(): Promise<void> {
    this.components.relays.close()
    await this.components.tracing?.close()
  }

  /** In a cluster, the tunnels also carry the requests of other nodes' clients. */
  private listTunnelWork(): InFlightWork[] {
    const { table, upstream } = this.components
    return table.hasPeers ? [...upstream.tunnels.all()].flatMap((tunnel) => tunnel.listWork()) : []
  }

  private toDrainOptions({
    hasOthers,
    withinMs,
    isWorker: isWorkerShutdown = false,
  }: ShutdownOptions): DrainOptions {
    const { table } = this.components
    return {
      hasOthers,
      isServedElsewhere: (routeKey) =>
        table
          .getCandidates(routeKey)
          .some(({ isLeaving, isWorker }) => !isLeaving && (isWorkerShutdown || !isWorker)),
      withinMs,
      isWorkerShutdown,
    }
  }
}
