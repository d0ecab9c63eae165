import type { ClusterTable } from '../../cluster/cluster-table.ts'
import type { ListenerNotices } from '../balancing/listener-notices.ts'
import type { NodeTracing } from './node-tracing.ts'
import type { NodeLimits } from '../limits/node-limits.ts'
import type { PortTls } from '../certificates/port-tls.ts'
import type { ProxyPort } from '../proxy/proxy-port.ts'
import type { RelaySessions } from '../relay/relay-sessions.ts'
import type { EndpointPolicies } from '../policy/endpoint-policy.ts'
import type { HostDirectory } from '../policy/host-directory.ts'
import type { ServerConfig } from '../settings.ts'
import type { SheddingUpstreams } from '../tunnels/rebalancer.ts'
import type { DrainOptions, NodeRedial } from '../tunnels/tunnel-set.ts'
import type { UpstreamPort } from '../tunnels/upstream-port.ts'
import type { WebPageGuard } from './web-page-guard.ts'

/** How a node leaves. */
export interface Departure {
  /** Whether there are other nodes, to which listeners can go. */
  readonly hasOthers: boolean
  /** Only this worker leaves: listeners can go to the others of the node. */
  readonly isWorker?: boolean
  /** What is in flight may take so long. */
  readonly withinMs: number
}

/** What a node has in flight. */
export interface TrafficLoad {
  /** Requests and connections of clients. */
  readonly requests: number
  /** The same on the tunnels: clients of other nodes are included. */
  readonly streams: number
}

/** The tunnels of a node, and how their listeners are sent to other nodes. */
export interface NodeTunnels extends SheddingUpstreams {
  readonly count: number
  redial(why: NodeRedial): void
}

/**
 * What a node does for clients and listeners, as a whole: it takes changed settings, and ends in
 * these steps.
 *
 *     leave ──▶ finishRequests ──▶ sendListenersAway ──▶ close ──▶ end
 */
export interface Traffic {
  readonly load: TrafficLoad
  /** Takes over the settings that may change while the node runs. */
  reload(config: ServerConfig): void | Promise<void>
  /** Clients connect anew and listeners dial elsewhere; what is here is served as before. */
  leave(): void
  /** Undoes `leave`. */
  stay(): void
  /** Asks the listeners that open their next tunnel first to do so now. */
  moveListeners(departure: Departure): void
  /** Takes no new clients. Resolves when those that are here have their responses. */
  finishRequests(): Promise<void>
  /** Resolves when all tunnels are done. */
  sendListenersAway(departure: Departure): Promise<void>
  /** Ends what is in flight. */
  cut(): void
  /** Resolves when nothing is in flight any more, of other nodes neither. */
  close(): Promise<void>
  /** Ends the sessions with other nodes, over which they call this one until then. */
  end(): Promise<void>
}

/** The parts of a process that requests go through. */
export interface TrafficParts {
  readonly proxy: ProxyPort
  readonly upstream: UpstreamPort
  readonly relays: RelaySessions
  readonly table: ClusterTable
  readonly hosts: HostDirectory
  readonly policies: EndpointPolicies
  readonly notices: ListenerNotices
  readonly webPages: WebPageGuard
  readonly limits: NodeLimits
  readonly tls: PortTls
  readonly tracing: NodeTracing | undefined
}

/** The traffic of this process. */
export class NodeTraffic implements Traffic {
  private readonly parts: TrafficParts

  constructor(parts: TrafficParts) {
    this.parts = parts
  }

  get load(): TrafficLoad {
    const { proxy, upstream } = this.parts
    return { requests: proxy.requestCount, streams: upstream.tunnels.streamCount }
  }

  reload(config: ServerConfig): void {
    const { hosts, proxy, notices, webPages, limits, tls, tracing } = this.parts
    limits.reload(config)
    hosts.configure(config.proxy.hosts)
    proxy.reload(config.proxy)
    this.parts.upstream.proxyTimeoutMs = config.proxy.timeoutMs
    notices.configure(config.proxy)
    this.parts.policies.changed()
    webPages.reload(config)
    tls.renew()
    tracing?.reload(config)
  }

  leave(): void {
    this.parts.proxy.leave()
    this.parts.upstream.leave()
  }

  stay(): void {
    this.parts.upstream.stay()
    this.parts.proxy.stay()
  }

  moveListeners(departure: Departure): void {
    this.parts.upstream.tunnels.redial({ reason: 'stops-soon', ...this.drainOptions(departure) })
  }

  async finishRequests(): Promise<void> {
    this.parts.relays.leave()
    await this.parts.proxy.drain()
  }

  async sendListenersAway(departure: Departure): Promise<void> {
    await this.parts.upstream.drain(this.drainOptions(departure))
  }

  cut(): void {
    const { proxy, relays, upstream } = this.parts
    proxy.destroy()
    relays.close()
    void upstream.close()
  }

  async close(): Promise<void> {
    // The other nodes know by now that nothing is served here: what they relayed was refused.
    await this.parts.relays.drain()
    await this.parts.upstream.close()
  }

  async end(): Promise<void> {
    this.parts.relays.close()
    await this.parts.tracing?.close()
  }

  private drainOptions({
    hasOthers,
    withinMs,
    isWorker: toWorkers = false,
  }: Departure): DrainOptions {
    const { table } = this.parts
    return {
      hasOthers,
      isServedElsewhere: (routeKey) =>
        table
          .candidates(routeKey)
          .some(({ isLeaving, isWorker }) => !isLeaving && (toWorkers || !isWorker)),
      withinMs,
      toWorkers,
    }
  }
}
