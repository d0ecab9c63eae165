import { ADMIN_ADDRESS_KEY, ADMIN_TLS_KEY, PROXY_ADDRESS_KEY } from '../cluster/node.ts'
import type { Reloadable, ReloadOutcome } from '../config/reload/config-reload.ts'
import type { ValueSources } from '../config/schema/settled-values.ts'
import type { Logger } from '../log/logger.ts'
import { DrainProgress } from '../log/drain-progress.ts'
import { SYSTEM_TIMERS } from '../net/loop/timers.ts'
import { hasTls } from '../net/tls/settings.ts'
import { assert } from '../std/assert.ts'
import { formatDuration } from '../std/duration.ts'
import type { Metrics } from '../metrics/metrics.ts'
import { formatHostPort, type HostPort } from '../std/host-port.ts'
import { VERSION } from '../std/version.ts'
import { waitForBalancers } from './node/balancer-wait.ts'
import { PrimaryParts } from './node/primary-parts.ts'
import { nodeSummary } from './node/node-summary.ts'
import { AdvertisedAddresses } from './membership/advertised-addresses.ts'
import { SYSTEM_NETWORK } from './membership/host-network.ts'
import { clusterMistakes } from './node/port-exposure.ts'
import type { ServerConfig } from './settings.ts'
import { stayingPeers } from './tunnels/rebalancer.ts'
import type { WorkerPool } from './workers/worker-pool.ts'

/** The addresses that a node listens on, with the real ports where 0 was configured. */
export interface ServerAddresses {
  readonly proxy: HostPort
  readonly upstream: HostPort
  readonly admin: HostPort
  readonly gossip: HostPort
  readonly redirect?: HostPort
}

export interface ServerOptions {
  /** Tells operators where each setting comes from. */
  readonly valueSources?: ValueSources
  /** The processes that serve in place of this one. */
  readonly pool?: WorkerPool | undefined
}

/**
 * A Piko node: its ports and the parts behind them (node/primary-parts.ts).
 *
 *     proxy ──▶ router ──▶ registry ◀── upstream        a listener of this node
 *                  └─────▶ relays ──▶ another node       the table says which, gossip feeds it
 */
export class Server implements Reloadable<ServerConfig> {
  private config: ServerConfig
  private readonly logger: Logger
  private readonly parts: PrimaryParts
  private readonly pool: WorkerPool | undefined
  private addresses: ServerAddresses | undefined

  constructor(config: ServerConfig, logger: Logger, { valueSources, pool }: ServerOptions = {}) {
    this.config = config
    this.logger = logger
    this.pool = pool
    this.parts = new PrimaryParts(config, logger, valueSources, pool)
  }

  get metrics(): Metrics {
    return this.parts.metrics
  }

  get nodeId(): string {
    return this.parts.nodeId
  }

  /**
   * Resolves when the node has to stop: it left the cluster because an older one has its id, or its
   * workers die again and again.
   */
  get failed(): Promise<Error> {
    const { displaced } = this.parts.membership
    return this.pool === undefined ? displaced : Promise.race([displaced, this.pool.failed])
  }

  /** Opens the ports and joins the cluster. Rejects with a ListenError or a JoinError. */
  async start(): Promise<ServerAddresses> {
    const { config, parts } = this
    await parts.records.load()
    await parts.features.load()
    // After the records: stored rules and tenants protect ports too.
    parts.exposure.report(this.logger)
    // Keys before any port that asks for them.
    await parts.authentication.start()
    await parts.tracing?.start()
    // Admin first: operators can see the node start, and that it is not ready yet.
    const admin = await parts.admin.listen(config.admin.bindAddr)
    await parts.traffic.start?.()
    // Before the gossip port opens: membership has to run when the first node calls.
    const own = await this.findAddresses()
    // The cluster before listeners and clients: a node that cannot join should not take any.
    const gossip = await parts.gossipPort.listen(config.cluster.gossip.bindAddr)
    const advertised = own.gossip(gossip, config.cluster.gossip.advertiseAddr)
    parts.membership.start({ bound: gossip, advertised })
    parts.records.start()
    // Endpoints, tenants, blocks and revocations of the others, before anything depends on them.
    await parts.membership.join()
    await parts.records.settle()
    await parts.features.restore()
    void parts.features.start()
    if (parts.membership.isUnsynced) {
      parts.events.emit({ type: 'node.uninformed', subject: this.nodeId })
    }
    // Listeners before clients, so that a request finds upstreams when it can be sent.
    const upstream = await parts.upstream.listen(config.upstream.bindAddr)
    const proxy = await parts.proxy.listen(config.proxy.bindAddr)
    const { redirectAddr } = config.proxy
    const redirect = redirectAddr && (await parts.redirect?.listen(redirectAddr))
    this.advertisePorts(own, { proxy, admin })
    // Ready last: everything that a request needs is there.
    parts.admin.ready()
    parts.rebalancer.start()
    const addresses = { proxy, upstream, admin, gossip, ...(redirect && { redirect }) }
    this.logger.info('node started', {
      'node-id': this.nodeId,
      version: VERSION,
      ...portsOf(addresses),
      advertised: formatHostPort(advertised),
    })
    this.addresses = addresses
    return addresses
  }

  /** The ports for a terminal, and which hosts may use them; after `start`. */
  async summary(): Promise<string> {
    const { nodeId, addresses, parts } = this
    assert(addresses !== undefined, 'the node has started')
    return nodeSummary({ nodeId, version: VERSION, addresses }, parts.exposure.settings)
  }

  /** Whether worker processes serve, which are replaced for settings that act at their start. */
  get hasWorkers(): boolean {
    return this.pool !== undefined
  }

  /** Takes over the settings that may change while the node runs: those marked `reload`. */
  async reload(config: ServerConfig, valueSources: ValueSources): Promise<void> {
    const { configuration, traffic } = this.parts
    const inForce = configuration.after(config)
    // The file has passed this check, but perhaps by a secret that takes effect at the next start.
    const [mistake] = clusterMistakes(inForce)
    if (mistake !== undefined) throw new Error(`${mistake.text}; then restart the node`)
    // First, because workers may refuse it.
    await traffic.reload(inForce)
    this.config = inForce
    configuration.reload(config, valueSources)
  }

  /** Reports what became of a changed configuration file. */
  reloaded(outcome: ReloadOutcome): void {
    this.parts.reloadFailure = 'reason' in outcome ? outcome.reason : undefined
    const type = 'reason' in outcome ? 'config.rejected' : 'config.reloaded'
    this.parts.events.emit({ type, subject: this.nodeId, data: outcome })
  }

  /** Leaves in order, within the grace period; what is not done by then is cut and counted. */
  async shutdown(): Promise<void> {
    const { parts } = this
    const { traffic, membership, features, gossipPort, admin } = parts
    const hasOthers = stayingPeers(parts.table).length > 0
    this.logger.info('node leaving', { 'node-id': this.nodeId })
    const { gracePeriodMs } = this.config
    const deadlineMs = performance.now() + gracePeriodMs
    const departure = () => ({ hasOthers, withinMs: deadlineMs - performance.now() })
    const cut = setTimeout(() => this.cut(), gracePeriodMs)
    const progress = new DrainProgress(this.logger, deadlineMs, () => ({ ...traffic.load }))
    const featuresLeft = features.leave()
    // First of all, so that load balancers look elsewhere, and clients connect anew.
    admin.draining()
    parts.rebalancer.stop()
    traffic.leave()
    membership.tellLeaving()
    // Agents of this project begin at once: a container is given ten seconds before it is killed.
    if (hasOthers) traffic.moveListeners(departure())
    // Load balancers take a while to notice. Until then everything is served as before.
    await this.serveOn(hasOthers)
    // Listeners move while clients get their responses. On the only node clients come first: their
    // requests need the listeners.
    const clientsGone = traffic.finishRequests()
    if (!hasOthers) await clientsGone
    await traffic.sendListenersAway(departure())
    await clientsGone
    // The node stops counting for a majority while the other nodes can still call it.
    await featuresLeft
    await traffic.close()
    await parts.redirect?.close()
    clearTimeout(cut)
    progress.stop()
    await features.flush()
    await parts.records.close()
    parts.database?.close()
    await membership.leave()
    await traffic.end()
    await gossipPort.close()
    features.close()
    // Admin last: the node can be watched until it is gone.
    await admin.close()
    parts.authentication.close()
    this.logger.info('node stopped', { 'node-id': this.nodeId })
  }

  private async findAddresses(): Promise<AdvertisedAddresses> {
    return AdvertisedAddresses.find({
      config: this.config.cluster,
      network: SYSTEM_NETWORK,
      timers: SYSTEM_TIMERS,
      waiting: (name, reason) =>
        this.logger.warn('waiting for the advertised name to resolve', { name, reason }),
    })
  }

  /** Tells the other nodes where to reach the proxy and admin ports. */
  private advertisePorts(
    own: AdvertisedAddresses,
    { proxy, admin }: Pick<ServerAddresses, 'proxy' | 'admin'>,
  ): void {
    const { config } = this
    const { membership } = this.parts
    const proxyAddress = own.of(proxy, config.proxy.advertiseAddr)
    const adminAddress = own.of(admin, config.admin.advertiseAddr)
    // Before the address: a node that knows the address must not connect in the clear.
    if (hasTls(config.admin.tls)) membership.advertise(ADMIN_TLS_KEY, 'true')
    membership.advertise(PROXY_ADDRESS_KEY, formatHostPort(proxyAddress))
    membership.advertise(ADMIN_ADDRESS_KEY, formatHostPort(adminAddress))
  }

  /** Resolves when load balancers have had time to notice that the node leaves. */
  private async serveOn(hasOthers: boolean): Promise<void> {
    const { shutdown, gracePeriodMs } = this.config
    const delayMs = hasOthers ? Math.min(shutdown.delayMs, gracePeriodMs / 2) : 0
    if (delayMs === 0) return
    this.logger.info('serving until load balancers notice', { 'at-most': formatDuration(delayMs) })
    await waitForBalancers(delayMs, () => this.parts.limits.lastUsedMs)
  }

  /** The grace period is over. */
  private cut(): void {
    const { traffic } = this.parts
    this.logger.warn('grace period is over; cutting what is still in flight', { ...traffic.load })
    traffic.cut()
  }
}

function portsOf(addresses: ServerAddresses): Record<string, number> {
  return Object.fromEntries(
    Object.entries(addresses).map(([name, { port }]: [string, HostPort]) => [`${name}-port`, port]),
  )
}
