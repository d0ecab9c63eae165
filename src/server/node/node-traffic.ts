import type { ServerConfig } from '../settings.ts'
import { agentHostOf } from '../tunnels/agent-host.ts'
import type { DrainOptions } from '../tunnels/tunnel-set.ts'
import type { ProcessParts } from './process-parts.ts'

/** How a node leaves. */
export interface Departure {
  /** Whether there are other nodes, to which listeners can go. */
  readonly hasOthers: boolean
  /** Only this worker leaves: listeners can go to the others of the node. */
  readonly isWorker?: boolean
  /** Requests in flight may take so long. */
  readonly withinMs: number
}

/** The work that a node has in flight. */
export interface TrafficLoad {
  /** Requests and connections of clients. */
  readonly requests: number
  /** Streams of the tunnels: clients of other nodes are included. */
  readonly streams: number
}

/**
 * The service of a node to clients and listeners, as a whole: it takes changed settings, and ends
 * in these steps.
 *
 *     leave ──▶ finishRequests ──▶ sendListenersAway ──▶ close ──▶ end
 */
export interface Traffic {
  readonly load: TrafficLoad
  /** Resolves when connections can be served. */
  start?(): Promise<void>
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

/** The traffic of this process. */
export class NodeTraffic implements Traffic {
  private readonly parts: ProcessParts

  constructor(parts: ProcessParts) {
    this.parts = parts
  }

  get load(): TrafficLoad {
    const { proxy, upstream } = this.parts
    return { requests: proxy.requestCount, streams: upstream.tunnels.streamCount }
  }

  reload(config: ServerConfig): void {
    const { hosts, proxy, notices, webPages, limits, tls, tracing } = this.parts
    this.parts.exposure.reload(config)
    limits.reload(config)
    hosts.configure(config.proxy.hosts)
    this.parts.agentHost = agentHostOf(config)
    proxy.reload(config.proxy)
    this.parts.upstream.proxyTimeoutMs = config.proxy.timeoutMs
    this.parts.upstream.proxies.configure(config.upstream)
    this.parts.gracePeriodMs = config.gracePeriodMs
    notices.configure(config.proxy)
    this.parts.accessRules.configure(config.proxy.access)
    this.parts.policies.changed()
    webPages.reload(config)
    tls.renew()
    tracing?.reload(config)
    this.parts.features.reload(config)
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
    for (const tunnel of this.parts.upstream.tunnels.all()) tunnel.endAtSilence()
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
