import { AccessLog } from '#io/log/access-log.ts'
import type { Logger } from '#io/log/logger.ts'
import { ConnectionMetrics } from '#io/metrics/connection-metrics.ts'
import { oncePerMicrotask } from '#io/net/loop/once-per-microtask.ts'
import { HostConfinement } from '../ingress/hosts/host-confinement.ts'
import { ListenerSelectors } from '../ingress/balancing/listener-selectors.ts'
import { ListenerAdvertiser } from '../ingress/balancing/listener-advertiser.ts'
import { SessionTags } from '../ingress/balancing/session-tags.ts'
import { Database } from '../state/database/database.ts'
import type { NodeServices } from '../features/feature.ts'
import { clusterSecrets } from '../cluster/membership/key-ring.ts'
import type { MembershipEventsOptions } from '../cluster/membership/membership-events.ts'
import type { Announcer } from '../cluster/membership/membership.ts'
import { AccessControl } from '../ingress/access/access-control.ts'
import { TrustedProxies } from '../ingress/access/client-address.ts'
import { createLinkFilter } from '../ingress/access/link-filter.ts'
import { OpenConnections } from '../ingress/access/open-connections.ts'
import { ImpliedRules } from '../ingress/access/rules/implied-rules.ts'
import { RuleRateLimiter } from '../ingress/access/rules/rule-rates.ts'
import { OpenPaths } from '../proxy/routing/open-paths.ts'
import { ProxyPort } from '../proxy/proxy-port.ts'
import { displayName } from '../base/tenants/route-key.ts'
import { RequestTelemetry } from '../proxy/request-telemetry.ts'
import { SYSTEM_TIMERS } from '#io/net/loop/timers.ts'
import { RecordStore } from '../state/records/record-store.ts'
import { RecordFiles } from '../state/records/disk/record-files.ts'
import { ShareEndpoints } from '../ingress/access/share-endpoints.ts'
import { RetryBudget } from '../proxy/routing/retry-budget.ts'
import type { ServerConfig } from '../settings.ts'
import { ClaimedHosts } from '../tunnels/advertising/claimed-hosts.ts'
import { Placement } from '../tunnels/rebalancing/placement.ts'
import { hasMostTunnels } from '../tunnels/rebalancing/rebalancer.ts'
import { PublicUrls } from '../tunnels/handshake/public-urls.ts'
import { RestartHolds } from '../tunnels/advertising/restart-holds.ts'
import { getAgentHosts } from '../tunnels/agent-host.ts'
import { TcpEndpointAdvertiser } from '../tunnels/advertising/tcp-endpoint-advertiser.ts'
import { TlsEndpointAdvertiser } from '../tunnels/advertising/tls-endpoint-advertiser.ts'
import { UpstreamPort } from '../tunnels/upstream-port.ts'
import type { Features } from './features.ts'
import type { NodeProcesses } from './core-services.ts'
import { createUpstreamsHandler } from './node-status.ts'
import { createNetworksHandler } from './open-networks.ts'
import { RoutingServices } from './routing.ts'

/**
 * The components of a process that serves clients and listeners. They are built bottom-up in field
 * order, so each component's dependencies already exist when it is constructed.
 *
 *     CoreServices ◀─ RoutingServices ◀─ ProcessComponents ◀─┬─ PrimaryComponents
 *                                                            └─ WorkerComponents
 */
export abstract class ProcessComponents extends RoutingServices implements NodeServices {
  /** Advertises this process's endpoints and other gossip keys to the cluster. */
  abstract readonly announcer: Announcer
  abstract readonly features: Features
  private readonly localAnnouncer: Pick<Announcer, 'advertise' | 'withdraw'> = {
    advertise: (key, value) => this.announcer.advertise(key, value),
    withdraw: (key) => this.announcer.withdraw(key),
  }
  readonly listenerAdvertiser = new ListenerAdvertiser({
    registry: this.registry,
    balancingRules: this.balancingRules,
    table: this.table,
    membership: this.localAnnouncer,
  })
  private readonly claimedHosts = new ClaimedHosts({
    advertise: (host, routeKey) => this.announcer.advertiseHost(host, routeKey),
    shareDomain: this.shareDomain,
    findHostTarget: (host) => this.hosts.find(host),
    lingerMs: this.config.proxy.holdMs,
    logger: this.logger.child('upstream'),
  })
  private readonly tlsAdvertiser = new TlsEndpointAdvertiser({
    registry: this.registry,
    membership: this.localAnnouncer,
    lingerMs: this.config.proxy.holdMs,
  })
  readonly restartHolds = new RestartHolds({
    table: this.table,
    membership: this.localAnnouncer,
    claimedHosts: this.claimedHosts,
    tlsAdvertiser: this.tlsAdvertiser,
  })
  /** The host name that listeners use to register through the proxy port. */
  agentHosts = getAgentHosts(this.config)
  /** The current value of `grace_period`. */
  gracePeriodMs = this.config.gracePeriodMs
  readonly placement = new Placement(
    this.nodeId,
    () => this.table.activeNodeCount,
    () => hasMostTunnels(this.table),
  )
  readonly upstream = this.buildUpstreamPort()
  readonly database = this.buildDatabase()
  readonly records = this.buildRecords()
  readonly shares = new ShareEndpoints(this.accessRules, this.authentication.upstreamGate)
  readonly retryBudget = new RetryBudget(this.metrics, this.shares)
  readonly telemetry = new RequestTelemetry({
    metrics: this.metrics,
    accessLog: new AccessLog(this.logger.child('proxy.access'), this.config.proxy.accessLog),
    endpointMetricsMax: this.config.proxy.endpointMetrics,
    isServed: (routeKey) => this.table.getServingNodes(routeKey).length > 0,
    shares: this.shares,
    onAgentMemoryLow: ({ routeKey, clientAddress }) =>
      this.limits.exceededLimits.record('agent_memory', clientAddress, {
        'endpoint-id': routeKey && displayName(routeKey),
      }),
  })
  private readonly accessControl = this.buildAccessControl()
  private readonly openPaths = new OpenPaths()
  readonly openConnections = new OpenConnections({
    accessControl: this.accessControl,
    logger: this.logger.child('auth'),
    metrics: this.metrics,
  })
  readonly impliedRules: ImpliedRules = new ImpliedRules({
    proxy: this.config.proxy,
    accessRules: this.accessRules,
    tenants: this.tenants,
    networkByService: this.table.networkByService,
    listPorts: () => this.proxy.tcpPorts.list(),
  })
  readonly proxy = this.buildProxyPort()

  /** Callbacks that update these components when cluster membership or a peer's state changes. */
  protected readonly peerHandlers: Omit<MembershipEventsOptions, 'logger'> = {
    table: this.table,
    onEndpointAvailable: (routeKey) => this.router.onEndpointAvailable(routeKey),
    onHostClaimChanged: (host) => this.claimedHosts.check(host),
    onPeerReady: () => {
      this.upstream.tunnels.redial({ reason: 'peer-joined' })
      this.upstream.tunnels.announceNodeJoined(this.table.activeNodeCount)
    },
    onPeerGone: (id) => this.relays.markUnresponsive(id),
  }

  readonly closeRejectedTunnels = oncePerMicrotask(() => {
    const { policies, upstream, logger } = this
    const rejectedTunnels = [...upstream.tunnels.all()].filter(
      (tunnel) => policies.checkListener(tunnel.routeKey, tunnel) !== undefined,
    )
    for (const tunnel of rejectedTunnels) tunnel.revoke()
    if (rejectedTunnels.length === 0) return
    const text = 'closed tunnels because listeners are no longer allowed on their endpoints'
    logger.child('upstream').info(text, { tunnels: rejectedTunnels.length })
  })

  /** Subscribes the components to changes in routing state. */
  constructor(config: ServerConfig, logger: Logger, processes: NodeProcesses) {
    super(config, logger, processes)
    const {
      registry,
      table,
      router,
      balancingRules,
      policies,
      listenerAdvertiser,
      localAnnouncer: membership,
    } = this
    const tcpAdvertiser = new TcpEndpointAdvertiser({
      registry,
      membership,
      processCount: this.processCount,
    })
    // Advertise each endpoint's local upstream count, and resume requests that are waiting for it.
    registry.watch((routeKey, upstreamCount) => {
      // Advertise the listeners before the endpoint, and withdraw them after the endpoint. The
      // listeners carry the session affinity settings, which peers need whenever they route to the
      // endpoint.
      const updateAdvertisers = (): void => {
        listenerAdvertiser.update(routeKey)
        tcpAdvertiser.update(routeKey)
      }
      if (upstreamCount > 0) updateAdvertisers()
      this.tlsAdvertiser.update(routeKey)
      this.announcer.advertiseEndpoint(routeKey, upstreamCount)
      if (upstreamCount === 0) updateAdvertisers()
      else router.onEndpointAvailable(routeKey)
    })
    // When an endpoint's listeners change, resume sticky requests that are waiting for a specific
    // listener. Also refresh the load balancing policy, since one listener's requirements affect
    // the others.
    table.listeners.watch((routeKey) => {
      policies.invalidate(routeKey)
      listenerAdvertiser.update(routeKey)
      router.onEndpointAvailable(routeKey)
    })
    table.tlsEndpoints.watch((routeKey) => policies.invalidate(routeKey))
    policies.watch((routeKey) => this.openConnections.invalidate(routeKey))
    this.relays.calls.registerHandlers(createUpstreamsHandler({ registry, table, balancingRules }))
    this.relays.calls.registerHandlers(createNetworksHandler(registry))
    this.relays.calls.registerHandlers(this.upstream.tunnelKeys.callHandler)
    this.relays.calls.registerHandlers(this.openPaths.callHandler)
  }

  /**
   * Returns the id of the node that coordinates conditional record writes. Overridden in the
   * primary process, since workers never write records.
   */
  protected coordinator(): string {
    return this.nodeId
  }

  /** Returns the nodes that vanished without leaving. Only the primary process knows them. */
  protected getLostIds(): readonly string[] {
    return []
  }

  private buildUpstreamPort(): UpstreamPort {
    const { config, tenants } = this
    return new UpstreamPort({
      security: this.tls.getTlsConfig('upstream'),
      calls: this.calls,
      registry: this.registry,
      runtime: this.runtime,
      gate: this.authentication.upstreamGate,
      proxies: new TrustedProxies('upstream', config.upstream, this.logger.child('upstream')),
      policies: this.policies,
      originCheck: this.webPageGuard.upstreamOriginCheck,
      quotas: this.quotas,
      tenants,
      graceMs: () => this.gracePeriodMs,
      placement: this.placement,
      findCaseVariants: (prefix, endpointId) => this.table.findCaseVariants(prefix, endpointId),
      claimedHosts: this.claimedHosts,
      restartHolds: this.restartHolds,
      countUpstreams: (routeKey) => this.table.countUpstreams(routeKey),
      tenantHosts: { get: (id) => tenants.get(id)?.hosts },
      emit: (event) => this.events.emit(event),
      usage: {
        tunnelOpened: (...args) => this.features.tunnelOpened(...args),
      },
      logger: this.logger.child('upstream'),
      metrics: this.metrics,
      publicUrls: new PublicUrls({
        publicUrl: config.proxy.publicUrl,
        shareDomain: this.shareDomain,
        tenants,
      }),
      findHostsWithoutCertificate: (listener) => this.tls.findHostsWithoutCertificate(listener),
      agentHosts: () => this.agentHosts,
      isPassthroughEnabled: config.proxy.tls.passthrough !== 'off',
      proxyTimeoutMs: config.proxy.timeoutMs,
      limits: config.upstream.limits,
      ...this.limits.forPort('upstream'),
      agentWork: this.limits.overload.agentWork,
      outageTimeoutMs: config.stream.outageTimeoutMs,
      windowBytesMax: config.stream.maxWindowSize,
      isResumeEnabled: config.stream.resume && config.stream.outageTimeoutMs > 0,
    })
  }

  private buildAccessControl(): AccessControl {
    const { authentication, table, router, processCount } = this
    const { links: areLinksEnabled, linkEmbedOrigins } = this.config.proxy
    const linkFilter = createLinkFilter(linkEmbedOrigins)
    if (areLinksEnabled) this.policies.add(() => linkFilter)
    return new AccessControl({
      shareLinks: { isEnabled: areLinksEnabled, isEmbeddable: linkEmbedOrigins.length > 0 },
      gate: authentication.proxyGate,
      revokedTokens: authentication.revokedTokens,
      policies: this.policies,
      quotas: this.quotas,
      tenants: this.tenants,
      resolveHostLabel: (prefix, label) => table.resolveHostLabel(prefix, label, performance.now()),
      hasUpstreams: (routeKey) => table.getServingNodes(routeKey).length > 0,
      mayServeHttp: (routeKey) => table.mayServeHttp(routeKey),
      hosts: this.hosts,
      shareDomain: this.shareDomain,
      internalHosts: this.internalHosts,
      methods: this.accessRules.methods,
      rateLimiter: new RuleRateLimiter({
        processCount,
        isServed: (routeKey) => router.isServed(routeKey),
      }),
    })
  }

  private buildProxyPort(): ProxyPort {
    const { config, logger, metrics, runtime, table } = this
    const tags = new SessionTags(clusterSecrets(config.cluster))
    return new ProxyPort({
      config: config.proxy,
      security: this.tls.getTlsConfig('proxy'),
      upstreams: this.router,
      resumption: this.resumption,
      agentHosts: () => this.agentHosts,
      upstreamPort: this.upstream,
      selectors: new ListenerSelectors({ listeners: table.listeners, tags }),
      hostConfinement: new HostConfinement({
        publicUrl: config.proxy.publicUrl,
        publicOrigins: this.publicOrigins,
        hosts: this.hosts,
        tenants: this.tenants,
        findTenantByHost: (host) => this.authentication.proxyGate.findTenantByHost(host),
      }),
      forwarding: this.forwarding,
      onTcpPortsChanged: () => {
        this.impliedRules.update()
        this.openConnections.invalidate()
      },
      policies: this.policies,
      tracer: this.tracing?.requestTracer,
      retryBudget: this.retryBudget,
      originCheck: this.webPageGuard.proxyOriginCheck,
      accessControl: this.accessControl,
      openConnections: this.openConnections,
      openPaths: this.openPaths,
      nodeId: this.nodeId,
      calls: this.calls,
      flusher: runtime.flusher,
      timer: runtime.timer,
      youngGc: runtime.youngGc,
      ...this.limits.forPort('proxy'),
      overload: this.limits.overload,
      windowBytesMax: config.stream.maxWindowSize,
      metrics,
      logger: logger.child('proxy'),
      telemetry: this.telemetry,
      tcpCounters: new ConnectionMetrics(metrics, 'piko_proxy').scope(),
    })
  }

  private buildDatabase(): Database | undefined {
    const { cluster, stateUrl } = this.config
    const secrets = [cluster.secret, ...cluster.previousSecrets] as const
    const logger = this.logger.child('records')
    return stateUrl.isSet ? new Database(stateUrl, { secrets, logger }) : undefined
  }

  private buildRecords(): RecordStore {
    const { cluster, stateDir } = this.config
    const logger = this.logger.child('records')
    return new RecordStore({
      nodeId: this.nodeId,
      calls: this.calls,
      nodes: () => this.table.nodes(),
      advertise: (key, digest) => this.announcer.advertise(key, digest),
      isShared: cluster.secret.isSet,
      isJoinConfigured: cluster.join.length > 0,
      storage: stateDir === '' ? undefined : new RecordFiles(stateDir, logger),
      database: this.database,
      coordinator: () => this.coordinator(),
      getLostIds: () => this.getLostIds(),
      timers: SYSTEM_TIMERS,
      logger,
    })
  }
}
