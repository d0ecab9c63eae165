import type { Server, Socket } from 'node:net'
import type { Logger } from '#io/log/logger.ts'
import type { ConnectionCounters } from '#io/metrics/connection-metrics.ts'
import type { Metrics } from '#io/metrics/metrics.ts'
import type { OriginCheck } from '#io/net/http/origin-check.ts'
import { createSocketServer, type PortTlsConfig } from '#io/net/edge/socket-server.ts'
import type { CoarseTimer } from '#io/net/loop/coarse-timer.ts'
import { ERROR_REPLIES, type LocalReply } from '#io/net/http/local-reply.ts'
import type { OverloadControl } from '#io/net/limits/overload-control.ts'
import type { InFlightWork } from '#io/net/loop/serving-drain.ts'
import type { YoungGenerationGc } from '#io/net/loop/young-generation-gc.ts'
import { InFlightSet } from '#io/net/loop/in-flight-set.ts'
import type { BatchFlusher } from '#io/net/loop/batch-flusher.ts'
import {
  type TrackedConnection,
  AbandonedConnectionReaper,
} from '#io/net/socket/abandoned-connections.ts'
import { adoptConnection, boundPort, listen } from '#io/net/socket/listen.ts'
import { peerAddress } from '#io/net/socket/peer-address.ts'
import type { HostPort } from '#std/host-port.ts'
import { limitTlsWrites } from '#io/mux/tls-write-limit.ts'
import { MemoryAdmission } from './exchange/memory-admission.ts'
import type { ForwardingPolicy } from '../ingress/access/forwarding-policy.ts'
import type { HostConfinement } from '../ingress/hosts/host-confinement.ts'
import type { ListenerSelectors } from '../ingress/balancing/listener-selectors.ts'
import { ClientConnections } from '../ingress/edge/client-connections.ts'
import { ClientTimeouts } from '../ingress/edge/client-timeouts.ts'
import type { EdgeSettings } from '../ingress/edge/edge-request.ts'
import type { UploadMemoryLimits } from '../ingress/edge/http2/http2-limits.ts'
import type { ExceededLimits } from '../ingress/limits/exceeded-limits.ts'
import type { PortGuard } from '../ingress/limits/port-guard.ts'
import type { EndpointPolicies } from '../ingress/access/endpoint-policy.ts'
import type { AttemptsDeps, RetryLimit, UpstreamSource } from './routing/attempts.ts'
import { ClientResumes } from './routing/client-resumes.ts'
import { filterAgentHellos } from '../tunnels/agent-host.ts'
import type { OpenPaths } from './routing/open-paths.ts'
import type { Calls } from '../cluster/rpc/call.ts'
import type { UpstreamPort } from '../tunnels/upstream-port.ts'
import type { AccessControl } from '../ingress/access/access-control.ts'
import { TrustedProxies } from '../ingress/access/client-address.ts'
import type { OpenConnections } from '../ingress/access/open-connections.ts'
import { ClientLimits } from './client-limits.ts'
import { PinnedConnections } from './pinned-connections.ts'
import { ProxyDispatcher } from './dispatch.ts'
import { negotiateErrorPage } from './error-page.ts'
import { RequestIdGenerator } from '../ingress/edge/request-ids.ts'
import { ProxyProtocol, warnOnUnexpectedHeader } from './proxy-protocol.ts'
import { RefusedRequests } from './refused-requests.ts'
import type { RequestTelemetry } from './request-telemetry.ts'
import { RequestQueue } from './request-queue.ts'
import { RequestRoutes } from './request-routes.ts'
import type { ProxyConfig } from './settings.ts'
import { TcpPorts } from './tcp-ports.ts'
import { TlsPassthrough } from './tls-passthrough.ts'

const SHUTDOWN_REPLY: LocalReply = {
  ...ERROR_REPLIES.unreachable,
  cause: 'tunnel_lost',
  isNodeFailure: true,
  detail: 'the node is shutting down',
  abortReason: 'node-stopped',
}

export interface ProxyPortOptions extends UploadMemoryLimits {
  readonly config: ProxyConfig
  /** Set if the port terminates TLS. */
  readonly security?: PortTlsConfig | undefined
  readonly upstreams: UpstreamSource
  /** The hosts at which listeners register on this port. They can change on reload. */
  readonly agentHosts: () => readonly string[]
  readonly upstreamPort: Pick<UpstreamPort, 'takeOver' | 'serve'>
  readonly selectors: ListenerSelectors
  readonly hostConfinement: HostConfinement
  readonly forwarding: ForwardingPolicy
  readonly onTcpPortsChanged: () => void
  readonly resumption: AttemptsDeps['resumption']
  readonly tracer: AttemptsDeps['tracer']
  readonly retryBudget: RetryLimit
  readonly accessControl: AccessControl
  readonly openConnections: OpenConnections
  readonly openPaths: OpenPaths
  readonly nodeId: string
  readonly calls: Calls
  readonly policies: EndpointPolicies
  /** Decides which web pages may open TCP connections. */
  readonly originCheck: OriginCheck
  readonly telemetry: RequestTelemetry
  readonly tcpCounters: ConnectionCounters
  readonly flusher: BatchFlusher
  readonly timer: CoarseTimer
  readonly youngGc: YoungGenerationGc
  readonly guard: PortGuard
  readonly overload: OverloadControl
  readonly exceededLimits: ExceededLimits
  readonly metrics: Metrics
  readonly logger: Logger
}

/**
 * The port that receives client requests. Handles listening, settings reloads and graceful
 * shutdown. Requests flow through these components:
 *
 *     connection ─▶ ProxyProtocol ─▶ TlsPassthrough ─┬▶ ClientConnections ─┬▶ ProxyDispatcher
 *                                                    └── passthrough ──────┤
 *     TcpPorts ───▶ ProxyProtocol ─────────────────────────────────────────┘
 */
export class ProxyPort {
  /** Additional TCP ports, each for one endpoint. They share this port's limits. */
  readonly tcpPorts: TcpPorts
  private config: ProxyConfig
  private readonly options: ProxyPortOptions
  private readonly server: Server
  private readonly connections: ClientConnections
  private readonly timeouts: ClientTimeouts
  private readonly pins: PinnedConnections
  private readonly proxies: TrustedProxies
  private readonly routes: RequestRoutes
  /** Upgraded, TCP and TLS connections. */
  private readonly splicedConnections = new AbandonedConnectionReaper<TrackedConnection>()
  private readonly dispatcher: ProxyDispatcher
  private readonly passthrough: TlsPassthrough | undefined
  private readonly proxyProtocol: ProxyProtocol | undefined
  private readonly stopTickCallbacks: readonly (() => void)[]
  private edgeSettings: EdgeSettings
  private readonly requestIds = new RequestIdGenerator()
  private isDraining = false

  constructor(options: ProxyPortOptions) {
    const { config, security, upstreams, timer, exceededLimits, guard } = options
    const proxies = new TrustedProxies('proxy', config, options.logger)
    const refusedRequests = new RefusedRequests({ ...options, proxies, ids: this.requestIds })
    this.proxies = proxies
    this.config = config
    this.options = options
    this.edgeSettings = this.buildEdgeSettings()
    this.connections = this.createConnections(refusedRequests)
    const { connections } = this
    this.stopTickCallbacks = [timer.add(connections), timer.add(options.openConnections)]
    this.timeouts = new ClientTimeouts(config.http, {
      connections: connections.http1,
      timer,
      onLimitExceeded: (limit) => exceededLimits.record(`proxy.http.${limit}`),
    })
    this.pins = new PinnedConnections(connections.http1, upstreams, config.connectionAuth)
    this.routes = new RequestRoutes({
      scheme: security ? 'https' : 'http',
      proxies,
      resumption: options.resumption,
      pins: this.pins,
      selectors: options.selectors,
      hostConfinement: options.hostConfinement,
      forwarding: options.forwarding,
    })
    this.dispatcher = this.createDispatcher(refusedRequests)
    this.server = this.createServer()
    const getHeaderTimeoutMs = (): number => this.config.http.readHeaderTimeoutMs
    if (config.tls.passthrough !== 'off') {
      this.passthrough = new TlsPassthrough({
        dispatcher: this.dispatcher,
        policies: options.policies,
        hasCertificate: security !== undefined,
        agentHosts: options.agentHosts,
        getHelloTimeoutMs: getHeaderTimeoutMs,
      })
      this.passthrough.attach(this.server)
    }
    if (config.proxyProtocol) {
      const { metrics, logger } = options
      const { trustedProxies } = config
      this.proxyProtocol = new ProxyProtocol({
        trustedProxies,
        getHeaderTimeoutMs,
        metrics,
        logger,
      })
    }
    const resolveClient = warnOnUnexpectedHeader(this.proxyProtocol, options.logger)
    const agents = filterAgentHellos(options.agentHosts)
    guard.attach(this.server, getHeaderTimeoutMs, resolveClient, agents)
    this.tcpPorts = new TcpPorts(config, {
      admit: (socket, name, next) =>
        guard.acceptRawTcp(
          socket,
          { name, resolveClient: this.proxyProtocol?.resolveClient },
          next,
        ),
      dispatch: (...connectionArgs) => this.dispatcher.handleTcpPort(...connectionArgs),
      onChanged: options.onTcpPortsChanged,
    })
  }

  async listen(address: HostPort): Promise<HostPort> {
    const boundAddress = await listen(this.server, address, 'proxy')
    await this.tcpPorts.listen()
    return boundAddress
  }

  get port(): number {
    return boundPort(this.server)
  }

  /** Serves a connection that another process has accepted. Used instead of `listen`. */
  adopt(socket: Socket): void {
    adoptConnection(this.server, socket)
  }

  /** Applies changed settings to new requests. Existing connections stay open. */
  reload(config: ProxyConfig): void {
    this.config = config
    this.edgeSettings = this.buildEdgeSettings()
    this.proxies.configure(config)
    this.proxyProtocol?.configure(config.trustedProxies)
    this.pins.configure(config.connectionAuth)
    this.options.telemetry.configure(config.accessLog)
    this.timeouts.configure(config.http)
    this.connections.configure(config)
    this.tcpPorts.configure(config)
  }

  /** The number of in-flight requests and upgraded connections. */
  get requestCount(): number {
    const { connections, passthrough, tcpPorts } = this
    return connections.requestCount + (passthrough?.connectionCount ?? 0) + tcpPorts.connectionCount
  }

  /**
   * Starts draining: requests are still served, but each connection is closed after its response.
   */
  startDraining(): void {
    this.isDraining = true
    this.connections.http2.startDraining()
  }

  /** Returns the requests and connections that are being proxied and cannot be handed off. */
  listWork(): InFlightWork[] {
    return this.options.openConnections
      .getExchanges()
      .filter(({ forwardedPath }) => forwardedPath === undefined)
      .map((exchange) => ({
        progress: exchange.attempts,
        abort: () => void exchange.abort(SHUTDOWN_REPLY),
      }))
  }

  /** Starts resetting connections that the client has half-closed and that are idle. */
  reapAbandonedConnections(): void {
    this.splicedConnections.start()
  }

  /** Cancels draining: connections are kept alive again. */
  stopDraining(): void {
    this.isDraining = false
    this.connections.http2.stopDraining()
  }

  /** Stops accepting connections. Resolves once all in-flight requests have completed. */
  async drain(): Promise<void> {
    const { connections, server } = this
    this.startDraining()
    const { guard } = this.options
    connections.drain(() => guard.close())
    // Do not wait for the server's close event: it would also wait for tunnels, which close later.
    server.close()
    this.tcpPorts.close()
    this.reapAbandonedConnections()
    this.handOffPaths()
    // A connection that is still opening is handed off later.
    const stopHandOffs = this.options.timer.add({ tick: () => this.handOffPaths() })
    await guard.waitUntilEmpty()
    stopHandOffs()
    this.splicedConnections.stop()
    this.timeouts.stop()
    for (const stop of this.stopTickCallbacks) stop()
  }

  /** Closes all connections immediately. */
  destroy(): void {
    this.options.resumption.streams.abortAll('node-stopped')
    this.options.guard.close()
    this.connections.destroy()
    this.passthrough?.destroy()
    this.tcpPorts.destroy()
  }

  /** Makes `piko forward` resume its connections through another node, or after the restart. */
  private handOffPaths(): void {
    for (const exchange of this.options.openConnections.getExchanges())
      exchange.forwardedPath?.close()
  }

  private buildEdgeSettings(): EdgeSettings {
    const { http, endpointHeader } = this.config
    const agentHosts = this.options.agentHosts()
    return { headersMax: http.maxHeaders, ids: this.requestIds, endpointHeader, agentHosts }
  }

  private createConnections(refusedRequests: RefusedRequests): ClientConnections {
    const { config, flusher, guard, exceededLimits, budget, windowBytesMax, youngGc } = this.options
    return new ClientConnections({
      settings: config,
      uploadMemory: { budget, windowBytesMax },
      flusher,
      clients: {
        getQuota: guard.getQuota,
        isExempt: guard.isExempt,
        isProxy: (address) => this.proxies.includes(address),
      },
      isDraining: () => this.isDraining,
      negotiateReply: (reply, headers) => negotiateErrorPage(reply, headers, this.config.errorPage),
      handler: {
        shed: (socket, head) => this.dispatcher.shed(socket, head),
        request: (request) => this.dispatcher.request(request),
        upgrade: (request) => this.dispatcher.handleUpgrade(request),
        onMalformed: (request) => refusedRequests.recordMalformed(request),
        onRejected: (socket, cause) => refusedRequests.recordHttp2(socket, cause),
        onHeadTimeout: (socket) => refusedRequests.onHeadTimeout(socket),
        onHeadFlood: (socket) => guard.ban(peerAddress(socket)),
        onFlood: (socket) => guard.onFloodDetected(peerAddress(socket)),
        onStalled: () => exceededLimits.record('proxy.http.write_timeout'),
        onBufferLimitExceeded: (socket) =>
          exceededLimits.record('limits.max_buffered_bytes', peerAddress(socket)),
        onGarbage: (byteCount) => youngGc.add(byteCount),
      },
    })
  }

  private createServer(): Server {
    const { config, security, budget } = this.options
    const { http1, http2 } = this.connections
    return createSocketServer({
      security,
      handshakeTimeoutMs: config.http.readHeaderTimeoutMs,
      acceptHttp1: (socket) => http1.accept(socket),
      acceptHttp2: config.http2.enabled ? (socket) => http2.accept(socket) : undefined,
    }).prependListener('secureConnection', (socket: Socket) => limitTlsWrites(socket, budget))
  }

  private createDispatcher(refusedRequests: RefusedRequests): ProxyDispatcher {
    const { upstreams, retryBudget, telemetry, tracer, accessControl, guard } = this.options
    const { budget, exceededLimits } = this.options
    return new ProxyDispatcher({
      sharedState: {
        upstreams,
        resumption: this.options.resumption,
        retryBudget,
        telemetry,
        tracer,
        waitingRequests: new InFlightSet(),
        showsDetail: () => this.config.errorDetail,
      },
      accessControl,
      resumes: new ClientResumes(this.options),
      timer: this.options.timer,
      queue: new RequestQueue({
        ...this.options,
        memory: budget.memory,
        connectionMemory: guard.connectionMemory,
        refusedRequests,
      }),
      limits: new ClientLimits({
        exceededLimits,
        isExempt: guard.isExempt,
        getConnectionsMax: () => this.config.limits.maxConnectionsPerAddress,
      }),
      memory: {
        budget,
        admission: new MemoryAdmission(budget, (client) => exceededLimits.record('memory', client)),
        onEvicted: (client) => exceededLimits.record('limits.max_buffered_bytes', client),
      },
      routes: this.routes,
      refusedRequests,
      getEdgeSettings: () => this.edgeSettings,
      onTunnelRequest: (request) =>
        this.options.upstreamPort.takeOver(
          this.connections.http1.remove(request.socket),
          request,
          this.proxies,
        ),
      serveLocally: (...args) => this.options.upstreamPort.serve(...args),
      guard,
      originCheck: this.options.originCheck,
      slowBodyMonitor: this.timeouts.slowBodyMonitor,
      counters: this.options.tcpCounters,
      connections: this.splicedConnections,
      openConnections: this.options.openConnections,
      config: () => this.config,
      isDraining: () => this.isDraining,
    })
  }
}
