import type { Server, Socket } from 'node:net'
import type { Logger } from '../../log/logger.ts'
import type { ConnectionCounters } from '../../metrics/connection-metrics.ts'
import type { Metrics } from '../../metrics/metrics.ts'
import type { OriginCheck } from '../../net/http/origin-check.ts'
import { createSocketServer, type PortSecurity } from '../../net/edge/socket-server.ts'
import type { CoarseTimer } from '../../net/loop/coarse-timer.ts'
import { InFlightSet } from '../../net/loop/in-flight-set.ts'
import type { BatchFlusher } from '../../net/loop/batch-flusher.ts'
import {
  type TrackedConnection,
  AbandonedConnections,
} from '../../net/socket/abandoned-connections.ts'
import { adoptConnection, boundPort, listen } from '../../net/socket/listen.ts'
import { peerAddress } from '../../net/socket/peer-address.ts'
import type { HostPort } from '../../std/host-port.ts'
import type { ListenerSelectors } from '../balancing/listener-selectors.ts'
import { ClientConnections } from '../edge/client-connections.ts'
import { ClientTimeouts } from '../edge/client-timeouts.ts'
import type { EdgeSettings } from '../edge/edge-request.ts'
import type { UploadMemory } from '../edge/http2/http2-limits.ts'
import type { ExceededLimits } from '../limits/exceeded-limits.ts'
import type { PortGuard } from '../limits/port-guard.ts'
import type { EndpointPolicies } from '../access/endpoint-policy.ts'
import type { AttemptsShared, RetryLimit, UpstreamSource } from '../routing/attempts.ts'
import type { UpstreamPort } from '../tunnels/upstream-port.ts'
import type { AccessControl } from '../access/access-control.ts'
import { TrustedProxies } from '../access/client-address.ts'
import type { OpenConnections } from '../access/open-connections.ts'
import { ClientLimits } from './client-limits.ts'
import { PinnedConnections } from './pinned-connections.ts'
import { Dispatch } from './dispatch.ts'
import { RequestIds } from '../edge/request-ids.ts'
import { ProxyProtocol } from './proxy-protocol.ts'
import { RefusedRequests } from './refused-requests.ts'
import type { RequestTelemetry } from './request-telemetry.ts'
import { RequestRoutes } from './request-routes.ts'
import type { ProxyConfig } from './settings.ts'
import { TcpPorts } from './tcp-ports.ts'
import { TlsPassthrough } from './tls-passthrough.ts'

export interface ProxyPortOptions extends UploadMemory {
  readonly config: ProxyConfig
  /** Set if the port terminates TLS. */
  readonly security?: PortSecurity | undefined
  readonly upstreams: UpstreamSource
  /** The host at which listeners register on this port. It can change on reload. */
  readonly agentHost: () => string | undefined
  readonly upstreamPort: Pick<UpstreamPort, 'takeOver' | 'download'>
  readonly selectors: ListenerSelectors
  readonly tracer: AttemptsShared['tracer']
  readonly retryBudget: RetryLimit
  readonly access: AccessControl
  readonly openConnections: OpenConnections
  readonly policies: EndpointPolicies
  /** Decides which web pages may open TCP connections. */
  readonly origins: OriginCheck
  readonly telemetry: RequestTelemetry
  readonly tcpCounters: ConnectionCounters
  readonly flusher: BatchFlusher
  readonly timer: CoarseTimer
  readonly guard: PortGuard
  readonly exceeded: ExceededLimits
  readonly metrics: Metrics
  readonly logger: Logger
}

/**
 * The port that receives client requests. Handles listening, settings reloads and graceful
 * shutdown. Requests flow through these components:
 *
 *     connection ─▶ ProxyProtocol ─▶ TlsPassthrough ─┬▶ ClientConnections ─┬▶ Dispatch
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
  private readonly splicedConnections = new AbandonedConnections<TrackedConnection>()
  private readonly dispatch: Dispatch
  private readonly passthrough: TlsPassthrough | undefined
  private readonly proxyProtocol: ProxyProtocol | undefined
  private readonly stopTickCallbacks: readonly (() => void)[]
  private edgeSettings: EdgeSettings
  private readonly requestIds = new RequestIds()
  private isDraining = false

  constructor(options: ProxyPortOptions) {
    const { config, security, upstreams, timer, exceeded, guard } = options
    const proxies = new TrustedProxies('proxy', config, options.logger)
    const refusedRequests = new RefusedRequests({ ...options, proxies })
    this.proxies = proxies
    this.config = config
    this.options = options
    this.edgeSettings = this.buildEdgeSettings()
    this.connections = this.createConnections(refusedRequests)
    const { connections } = this
    this.stopTickCallbacks = [timer.add(connections), timer.add(options.openConnections)]
    this.timeouts = new ClientTimeouts(config.http, {
      connections,
      timer,
      exceeded: (limit) => exceeded.record(`proxy.http.${limit}`),
    })
    this.pins = new PinnedConnections(connections, upstreams, config.connectionAuth)
    this.routes = new RequestRoutes(
      {
        scheme: security ? 'https' : 'http',
        proxies,
        pins: this.pins,
        selectors: options.selectors,
      },
      config,
    )
    this.dispatch = this.createDispatch(refusedRequests)
    this.server = createSocketServer({
      security,
      handshakeTimeoutMs: config.http.readHeaderTimeoutMs,
      http1: connections.acceptHttp1,
      http2: config.http2.enabled ? connections.acceptHttp2 : undefined,
    })
    const headerTimeoutMs = (): number => this.config.http.readHeaderTimeoutMs
    if (config.tls.passthrough !== 'off') {
      this.passthrough = new TlsPassthrough({
        dispatch: this.dispatch,
        policies: options.policies,
        hasCertificate: security !== undefined,
        agentHost: options.agentHost,
        helloTimeoutMs: headerTimeoutMs,
      })
      this.passthrough.attach(this.server)
    }
    if (config.proxyProtocol) {
      const { metrics, logger } = options
      const { trustedProxies } = config
      this.proxyProtocol = new ProxyProtocol({ trustedProxies, headerTimeoutMs, metrics, logger })
    }
    guard.attach(this.server, headerTimeoutMs, this.proxyProtocol?.resolveClient)
    this.tcpPorts = new TcpPorts(config, {
      admit: (socket, name, next) =>
        guard.acceptRawTcp(
          socket,
          { name, resolveClient: this.proxyProtocol?.resolveClient },
          next,
        ),
      dispatch: (...connection) => this.dispatch.handleTcpPort(...connection),
      changed: () => options.openConnections.invalidate(),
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
    this.routes.configure(config)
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
    this.connections.startDraining()
  }

  /** Cancels draining: connections are kept alive again. */
  stopDraining(): void {
    this.isDraining = false
    this.connections.stopDraining()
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
    this.splicedConnections.start()
    await guard.waitUntilEmpty()
    this.splicedConnections.stop()
    this.timeouts.stop()
    for (const stop of this.stopTickCallbacks) stop()
  }

  /** Closes all connections immediately. */
  destroy(): void {
    this.options.guard.close()
    this.connections.destroy()
    this.passthrough?.destroy()
    this.tcpPorts.destroy()
  }

  private buildEdgeSettings(): EdgeSettings {
    const { http, endpointHeader } = this.config
    const agentHost = this.options.agentHost()
    return { headersMax: http.maxHeaders, ids: this.requestIds, endpointHeader, agentHost }
  }

  private createConnections(refusedRequests: RefusedRequests): ClientConnections {
    const { config, flusher, guard, exceeded, budget, windowBytesMax } = this.options
    return new ClientConnections({
      settings: config,
      memory: { budget, windowBytesMax },
      flusher,
      clients: {
        getQuota: guard.getQuota,
        isExempt: guard.isExempt,
        isProxy: (address) => this.proxies.includes(address),
      },
      isDraining: () => this.isDraining,
      handler: {
        request: (request) => this.dispatch.request(request),
        upgrade: (request) => this.dispatch.upgrade(request),
        malformed: (request) => refusedRequests.malformed(request),
        refused: (socket, cause) => refusedRequests.recordHttp2(socket, cause),
        headTimedOut: (socket) => refusedRequests.headTimedOut(socket),
        headFlooded: (socket) => guard.ban(peerAddress(socket)),
        flooded: (socket) => guard.flooded(peerAddress(socket)),
        stalled: () => exceeded.record('proxy.http.write_timeout'),
        bufferLimitExceeded: (socket) =>
          exceeded.record('limits.max_buffered_bytes', peerAddress(socket)),
      },
    })
  }

  private createDispatch(refusedRequests: RefusedRequests): Dispatch {
    const { upstreams, retryBudget, telemetry, tracer, access, guard } = this.options
    const { budget, exceeded } = this.options
    return new Dispatch({
      shared: {
        upstreams,
        retryBudget: retryBudget,
        telemetry,
        tracer,
        waiting: new InFlightSet(),
        showsDetail: () => this.config.errorDetail,
      },
      access,
      limits: new ClientLimits({
        budget,
        exceeded,
        isExempt: guard.isExempt,
        connectionsMax: () => this.config.limits.maxConnectionsPerAddress,
      }),
      memory: { budget, evicted: (client) => exceeded.record('limits.max_buffered_bytes', client) },
      routes: this.routes,
      refused: refusedRequests,
      edge: () => this.edgeSettings,
      onTunnelRequest: (request) =>
        this.options.upstreamPort.takeOver(
          this.connections.remove(request.socket),
          request,
          this.proxies,
        ),
      download: (...downloadArgs) => this.options.upstreamPort.download(...downloadArgs),
      guard,
      origins: this.options.origins,
      slowBodies: this.timeouts.slowBodies,
      counters: this.options.tcpCounters,
      connections: this.splicedConnections,
      openConnections: this.options.openConnections,
      config: () => this.config,
      isDraining: () => this.isDraining,
    })
  }
}
