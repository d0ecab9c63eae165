import { ADMIN_ADDRESS_KEY, ADMIN_TLS_KEY, PROXY_ADDRESS_KEY } from '#core/routing-table/node.ts'
import type { Reloadable, ReloadOutcome } from '#io/config/reload/config-reload.ts'
import type { ValueSources } from '#io/config/schema/setting-values.ts'
import type { Logger } from '#io/log/logger.ts'
import { DrainProgress } from '#io/log/drain-progress.ts'
import type { StopOptions } from '#io/net/loop/serving-drain.ts'
import { SYSTEM_TIMERS } from '#io/net/loop/timers.ts'
import { hasTls } from '#io/net/tls/settings.ts'
import { assert } from '#std/assert.ts'
import type { Metrics } from '#io/metrics/metrics.ts'
import { formatHostPort, type HostPort } from '#std/host-port.ts'
import { VERSION } from '#std/version.ts'
import { NodeShutdown } from './node/node-shutdown.ts'
import { PrimaryComponents } from './node/primary-components.ts'
import { formatNodeSummary } from './node/node-summary.ts'
import { formatDevSummary } from './node/dev-summary.ts'
import { getMemoryOnlyProblems } from './state/records/memory-only-problem.ts'
import { buildPortUrl } from './node/port-url.ts'
import { AdvertisedAddresses } from './cluster/membership/advertised-addresses.ts'
import { SYSTEM_NETWORK } from './cluster/membership/host-network.ts'
import { validateClusterJoin } from './node/port-exposure.ts'
import type { ServerConfig } from './settings.ts'
import type { WorkerPool } from './node/workers/worker-pool.ts'

/** The addresses a node is listening on. A configured port of 0 is replaced by the bound port. */
export interface ServerAddresses {
  readonly proxy: HostPort
  readonly upstream: HostPort
  readonly admin: HostPort
  readonly gossip: HostPort
  readonly redirect?: HostPort
}

export interface ServerOptions {
  /** The source of each setting (flag, file and so on), for display to operators. */
  readonly valueSources?: ValueSources
  /** Worker processes that serve traffic instead of this process. */
  readonly pool?: WorkerPool | undefined
  /** Set for `piko server --dev`, which has its own summary. */
  readonly dev?: { readonly hasOtherTarget: boolean } | undefined
  /** Whether the summary's warning replaces the log records about open ports at startup. */
  readonly warnsInSummary?: boolean
}

/**
 * A Piko node. Starts, reloads and shuts down the ports and components built in
 * node/primary-components.ts.
 *
 *     proxy ──▶ router ──▶ registry ◀── upstream     to a listener connected to this node
 *                  └─────▶ relays ──▶ another node   chosen from the gossip-fed cluster table
 */
export class Server implements Reloadable<ServerConfig> {
  private config: ServerConfig
  private readonly logger: Logger
  private readonly components: PrimaryComponents
  private readonly pool: WorkerPool | undefined
  private readonly options: ServerOptions
  private addresses: ServerAddresses | undefined
  private phase: 'running' | 'draining' | 'closing' = 'running'

  constructor(config: ServerConfig, logger: Logger, options: ServerOptions = {}) {
    const { valueSources, pool } = options
    this.options = options
    this.config = config
    this.logger = logger
    this.pool = pool
    this.components = new PrimaryComponents(config, logger, valueSources, pool)
    // A development node is meant to forget its state.
    const needsStorage = options.dev === undefined
    const { problems, records, membership } = this.components
    records.expect({ needsStorage, hasJoined: () => membership.hasJoined })
    if (needsStorage) problems.watch(() => getMemoryOnlyProblems(records))
  }

  get metrics(): Metrics {
    return this.components.metrics
  }

  get nodeId(): string {
    return this.components.nodeId
  }

  /**
   * Resolves on a fatal error: either the node left the cluster because an older node has the same
   * id, or its workers are crash-looping.
   */
  get failed(): Promise<Error> {
    const { displaced } = this.components.membership
    return this.pool === undefined ? displaced : Promise.race([displaced, this.pool.failed])
  }

  /** Opens the ports and joins the cluster. Rejects with a ListenError or a JoinError. */
  async start(): Promise<ServerAddresses> {
    const { config, components } = this
    await components.records.load()
    await components.features.load()
    // Log warnings about unprotected ports only after the records are loaded, because stored access
    // rules and tenants also count as protection.
    components.exposureMonitor.startLogging(this.logger, {
      skipOpenPorts: this.options.warnsInSummary === true,
    })
    // Load the authentication keys before opening any port that needs them.
    await components.authentication.start()
    await components.tracing?.start()
    // Open the admin port first, so that operators can see the node is starting but not yet ready.
    const admin = await components.admin.listen(config.admin.bindAddr)
    await components.traffic.start?.()
    // Resolve addresses before opening the gossip port, because membership must be running by the
    // time the first peer connects.
    const advertisedAddresses = await this.resolveAddresses()
    // Join the cluster first: a node that cannot join should not accept listeners or clients.
    const gossip = await components.gossipPort.listen(config.cluster.gossip.bindAddr)
    const advertisedGossip = advertisedAddresses.forGossip(
      gossip,
      config.cluster.gossip.advertiseAddr,
    )
    components.membership.start({ boundAddress: gossip, advertised: advertisedGossip })
    components.records.start()
    // Sync endpoints, tenants, blocks and revocations from peers before anything depends on them.
    await components.membership.join()
    await components.records.finishStartup()
    await components.features.restore()
    await components.traffic.holdEndpoints(await components.savedRoutes.load())
    void components.features.start()
    if (components.membership.isUnsynced) {
      components.events.emit({ type: 'node.uninformed', subject: this.nodeId })
    }
    // Open the upstream port before the proxy port, so that the first requests can find upstreams.
    const upstream = await components.upstream.listen(config.upstream.bindAddr)
    const proxy = await components.proxy.listen(config.proxy.bindAddr)
    const { redirectAddr } = config.proxy
    const redirect = redirectAddr && (await components.redirectServer?.listen(redirectAddr))
    this.advertisePorts(advertisedAddresses, { proxy, admin })
    // Report ready last, once everything needed to serve a request is in place.
    components.admin.markReady()
    components.rebalancer.start()
    const addresses = { proxy, upstream, admin, gossip, ...(redirect && { redirect }) }
    this.logger.info('node started', {
      'node-id': this.nodeId,
      version: VERSION,
      ...toPortLogFields(addresses),
      advertised: formatHostPort(advertisedGossip),
    })
    this.addresses = addresses
    return addresses
  }

  /**
   * Returns a summary of the ports and who can access them, for display in a terminal. Call only
   * after `start`.
   */
  async formatSummary(): Promise<string> {
    const { nodeId, addresses, components } = this
    assert(addresses !== undefined, 'the node must already be started')
    const { tls, admin, webPageGuard, exposureMonitor } = components
    const adminHosts = tls
      .listCertifiedHosts('admin')
      ?.filter((host) => !admin.isAuthDisabled || webPageGuard.adminHosts.includes(host))
    const urls = {
      admin: buildPortUrl(addresses.admin, adminHosts),
      upstream: buildPortUrl(addresses.upstream, tls.listCertifiedHosts('upstream')),
    }
    const identity = { nodeId, version: VERSION, addresses, urls }
    const { dev } = this.options
    return dev === undefined
      ? formatNodeSummary(identity, exposureMonitor.settings)
      : formatDevSummary(identity, exposureMonitor.settings, dev.hasOtherTarget)
  }

  /**
   * Whether worker processes serve the traffic. If so, a reload can apply startup-only settings by
   * replacing the workers.
   */
  get hasWorkers(): boolean {
    return this.pool !== undefined
  }

  /** Applies the settings that can change at runtime (those marked `reload`). */
  async reload(config: ServerConfig, valueSources: ValueSources): Promise<void> {
    if (this.phase === 'closing') return
    const { configuration, traffic } = this.components
    const effectiveConfig = configuration.previewReload(config)
    // Validate again against the effective settings. The config file passed this check, but it may
    // rely on a new `cluster.secret`, which only takes effect after a restart.
    const [validationError] = validateClusterJoin(effectiveConfig)
    if (validationError !== undefined)
      throw new Error(`${validationError.text}; then restart the node`)
    // Apply the traffic settings first, because the workers may reject the new configuration.
    await traffic.reload(effectiveConfig, { isStopping: this.phase !== 'running' })
    this.config = effectiveConfig
    configuration.reload(config, valueSources)
  }

  /** Records the outcome of a configuration reload and emits the matching event. */
  onReloaded(outcome: ReloadOutcome): void {
    this.components.reloadFailure = 'reason' in outcome ? outcome.reason : undefined
    const type = 'reason' in outcome ? 'config.rejected' : 'config.reloaded'
    this.components.events.emit({ type, subject: this.nodeId, data: outcome })
  }

  /**
   * Shuts down gracefully. When the grace period expires, logs how many requests and streams are
   * still in flight and aborts them.
   */
  async shutdown(options: StopOptions = {}): Promise<void> {
    const { components, config, logger } = this
    const { traffic } = components
    const { gracePeriodMs } = config
    this.phase = 'draining'
    this.logger.info('node leaving', { 'node-id': this.nodeId })
    const deadlineMs = performance.now() + gracePeriodMs
    const progress = new DrainProgress(this.logger, deadlineMs, () => ({ ...traffic.load }))
    await new NodeShutdown(components, { ...options, config, logger }).run()
    this.phase = 'closing'
    progress.stop()
    await this.close()
    this.logger.info('node stopped', { 'node-id': this.nodeId })
  }

  /** Resets all requests and connections. Those of `piko forward` can resume on another path. */
  abort(): void {
    this.components.traffic.abort()
  }

  /** Saves the node's state, leaves the cluster and closes the remaining ports. */
  private async close(): Promise<void> {
    const { components } = this
    const { traffic, membership, features, gossipPort, admin } = components
    await features.flush()
    await components.records.close()
    components.database?.close()
    await membership.leave()
    await traffic.end()
    await gossipPort.close()
    features.close()
    // Close the admin port last, so that the node can be monitored until it exits.
    await admin.close()
    components.authentication.close()
  }

  private async resolveAddresses(): Promise<AdvertisedAddresses> {
    return AdvertisedAddresses.find({
      config: this.config.cluster,
      network: SYSTEM_NETWORK,
      timers: SYSTEM_TIMERS,
      onResolveRetry: (name, reason) =>
        this.logger.warn('waiting for the advertised host name to resolve', { name, reason }),
    })
  }

  /** Advertises the proxy and admin addresses to the other nodes. */
  private advertisePorts(
    advertisedAddresses: AdvertisedAddresses,
    { proxy, admin }: Pick<ServerAddresses, 'proxy' | 'admin'>,
  ): void {
    const { config } = this
    const { membership } = this.components
    const proxyAddress = advertisedAddresses.forPort(proxy, config.proxy.advertiseAddr)
    const adminAddress = advertisedAddresses.forPort(admin, config.admin.advertiseAddr)
    // Advertise the admin port's TLS flag before its address. Otherwise a peer could learn the
    // address first and connect in plaintext.
    if (hasTls(config.admin.tls)) membership.advertise(ADMIN_TLS_KEY, 'true')
    membership.advertise(PROXY_ADDRESS_KEY, formatHostPort(proxyAddress))
    membership.advertise(ADMIN_ADDRESS_KEY, formatHostPort(adminAddress))
  }
}

function toPortLogFields(addresses: ServerAddresses): Record<string, number> {
  return Object.fromEntries(
    Object.entries(addresses).map(([name, { port }]: [string, HostPort]) => [`${name}-port`, port]),
  )
}
