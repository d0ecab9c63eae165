import type { Socket } from 'node:net'
import { isNodeQueryPath } from '#core/protocol/node-queries.ts'
import type { AgentAnnouncement } from '#core/protocol/agent-announcement.ts'
import {
  LOST_TUNNELS_HEADER,
  OBSERVED_IP_HEADER,
  PROBE_HEADER,
  KEEP_ALIVE_HEADER,
  RENEW_IN_HEADER,
  TENANT_HEADER,
  TUNNEL_KEY_HEADER,
} from '#core/protocol/piko-headers.ts'
import { whenResolved, type PortGate } from '#io/auth/gates/port-gate.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { Logger } from '#io/log/logger.ts'
import type { Metrics } from '#io/metrics/metrics.ts'
import { type MuxSharedState, MuxConnection } from '#io/mux/mux-connection.ts'
import type { Transport } from '#io/mux/transport.ts'
import type { Http1Connection } from '#io/net/edge/http1-connection.ts'
import type { Http1Request } from '#io/net/edge/http1-request.ts'
import type { ClientRequest } from '#io/net/edge/client-request.ts'
import { LocalRequest, type Reply } from '#io/net/edge/local-request.ts'
import { LocalServer } from '#io/net/edge/local-server.ts'
import type { PortTlsConfig } from '#io/net/edge/socket-server.ts'
import { type LocalReply, ERROR_REPLIES, requestError } from '#io/net/http/local-reply.ts'
import type { OriginCheck } from '#io/net/http/origin-check.ts'
import { isDownloadPath, isEnrollmentPath } from '#io/net/http/port-routes.ts'
import { type BatchLimits, PacedQueue } from '#io/net/limits/paced-queue.ts'
import type { LowPriorityScheduler } from '#io/net/loop/low-priority-scheduler.ts'
import type { InFlightWork } from '#io/net/loop/serving-drain.ts'
import { markTransferred } from '#io/net/socket/moved-connection.ts'
import { peerAddress } from '#io/net/socket/peer-address.ts'
import { formatDuration } from '#std/duration.ts'
import type { BufferBudget } from '#io/mux/buffer-budget.ts'
import { limitTlsWrites } from '#io/mux/tls-write-limit.ts'
import type { HostPort } from '#std/host-port.ts'
import { mergeObjects } from '#std/merge-objects.ts'
import { RepeatFilter } from '#std/repeat-filter.ts'
import { acceptWebSocket } from '#io/websocket/accept.ts'
import type { SessionConfig } from '#core/yamux/config.ts'
import { YamuxError } from '#core/yamux/errors.ts'
import { GoAwayCode } from '#core/yamux/frame.ts'
import type { ListenerWithHosts, HostWithoutCertificate } from '../ingress/certificates/port-tls.ts'
import type { NewEvent } from '../base/events/event.ts'
import type { ExceededLimits } from '../ingress/limits/exceeded-limits.ts'
import type { PortGuard } from '../ingress/limits/port-guard.ts'
import {
  type Client,
  clientUsesTls,
  type TrustedProxies,
} from '../ingress/access/client-address.ts'
import type { EndpointPolicies } from '../ingress/access/endpoint-policy.ts'
import type { TenantQuotas } from '../base/tenants/quotas.ts'
import type { TenantDirectory } from '../base/tenants/tenant-directory.ts'
import type { EndpointRegistry } from '../base/upstreams/registry.ts'
import { AgentAnnouncements, buildNoticeHeader } from './handshake/agent-announcements.ts'
import type { ClaimedHosts } from './advertising/claimed-hosts.ts'
import { DialLoadShedder, SHED_ERROR } from './handshake/dial-load-shedder.ts'
import { EndpointMachines } from './handshake/endpoint-machines.ts'
import { EndpointNameWarnings, type CaseVariantFinder } from './handshake/endpoint-name-warnings.ts'
import { Handshake, type AuthorizedListener, getObservedIp } from './handshake/handshake.ts'
import type { Placement } from './rebalancing/placement.ts'
import type { PublicUrls } from './handshake/public-urls.ts'
import type { UpstreamLimits } from './settings.ts'
import { getRenewalDelayMs } from './token-expiry.ts'
import { TunnelEvents } from './tunnel-events.ts'
import { TunnelContext, type TunnelUsage } from './tunnel-context.ts'
import { newTunnelKey, TunnelKeys } from './tunnel-keys.ts'
import { TunnelLimits } from './handshake/tunnel-limits.ts'
import { buildTunnelSessionConfig } from './tunnel-session-config.ts'
import { TunnelSet, type DrainOptions } from './tunnel-set.ts'
import type { Calls } from '../cluster/rpc/call.ts'
import type { UpstreamError } from './handshake/upstream-errors.ts'
import type { RestartHolds } from './advertising/restart-holds.ts'

export interface UpstreamPortOptions {
  /** Set if the port terminates TLS. */
  readonly security?: PortTlsConfig | undefined
  readonly registry: EndpointRegistry
  readonly calls: Calls
  readonly runtime: MuxSharedState
  readonly gate: PortGate
  /** The trusted proxies in front of this port. */
  readonly proxies: TrustedProxies
  /** Decides which web origins may register. */
  readonly originCheck: OriginCheck
  readonly quotas: TenantQuotas
  readonly tenants: Pick<TenantDirectory, 'getNamespace'>
  /** How long in-flight requests may continue after their tunnel's token has expired. */
  readonly graceMs: () => number
  readonly policies: Pick<EndpointPolicies, 'checkListener'>
  readonly placement: Placement
  readonly findCaseVariants: CaseVariantFinder
  readonly restartHolds: Pick<RestartHolds, 'add'>
  /** Returns the number of tunnels that an endpoint has in the cluster. */
  readonly countUpstreams: (routeKey: RouteKey) => number
  readonly claimedHosts: ClaimedHosts
  /** The hosts that each tenant's listeners may claim. */
  readonly tenantHosts: { get(tenantId: string): readonly string[] | undefined }
  readonly publicUrls: PublicUrls
  /** Returns a listener's host names that have no certificate. */
  readonly findHostsWithoutCertificate: (
    listener: ListenerWithHosts,
  ) => readonly HostWithoutCertificate[]
  /** The host at which listeners register on the proxy port. */
  readonly agentHosts?: () => readonly string[]
  /** Whether TLS passthrough is enabled on this node. */
  readonly isPassthroughEnabled: boolean
  readonly isResumeEnabled: boolean
  readonly proxyTimeoutMs: number
  readonly emit: (event: NewEvent) => void
  readonly usage: TunnelUsage
  readonly logger: Logger
  readonly metrics: Metrics
  readonly limits: UpstreamLimits
  readonly guard: PortGuard
  /** Schedules the registration and teardown of tunnels. */
  readonly agentWork: LowPriorityScheduler
  readonly exceededLimits: ExceededLimits
  /**
   * The node's buffer budget. It is shared with the relay sessions, which also buffer responses.
   */
  readonly budget: BufferBudget
  /** The maximum receive window for one tunnel stream. */
  readonly windowBytesMax: number
  /** How long a tunnel keeps its streams while its listener is unresponsive. */
  readonly outageTimeoutMs: number
  /** The load shedder for handshakes. By default it uses this process's event-loop utilization. */
  readonly shedding?: DialLoadShedder
}

/** Serves agents that enroll or request their next token (core/protocol/enrollment.ts). */
export interface EnrollmentRoute {
  /**
   * Serves an enrollment request. `address` is the client IP as reported by trusted proxies. The
   * promise never rejects.
   */
  respond(request: LocalRequest, address: string): Promise<LocalReply>
  /** Serves a request on the tunnel of the agent with this key. Returns undefined to refuse it. */
  respondOnTunnel(body: string, publicKey: string): object | undefined
}

/** Serves the routes of core/protocol/node-queries.ts. */
export interface QueryRoutes {
  /** The promise never rejects. */
  respond(request: LocalRequest, address: string): Promise<LocalReply>
}

export type DownloadClient = Pick<Client, 'clientIp' | 'isSecure'>

/** Serves downloads of the Piko program and its install script. */
export interface DownloadRoute {
  /** Serves a download request. The promise never rejects. */
  respond(request: LocalRequest, client: DownloadClient): Promise<Reply>
}

const PASSTHROUGH_OFF_WARNING =
  'TLS passthrough is disabled on this node (proxy.tls.passthrough is off)'

const WEBSOCKET_REQUIRED_ERROR: UpstreamError = {
  status: 426,
  error: 'listeners connect with a WebSocket',
}

/**
 * The minimum interval between log lines for the same client IP and rejection reason. Rejected
 * agents retry constantly.
 */
const REFUSAL_LOG_INTERVAL_MS = 60_000
/** The maximum number of address and reason pairs to track. */
const TRACKED_REFUSALS_MAX = 1_000
/** Client-supplied strings are truncated to this length in logs. */
const LOGGED_LENGTH_MAX = 100

/** A full batch of handshakes or teardowns delays requests by a few milliseconds. */
const BATCH_LIMITS: BatchLimits = { size: 16, gatherMsMax: 20 }

/**
 * The upstream port. Listeners open a WebSocket for their endpoint, and each is registered as an
 * upstream for the lifetime of its tunnel.
 *
 *     request ──▶ Handshake ──▶ 101 ──▶ Tunnel in the TunnelSet and the registry
 *                     └───────▶ refusal
 */
export class UpstreamPort {
  readonly tunnels: TunnelSet
  readonly tunnelKeys: TunnelKeys
  enrollment: EnrollmentRoute | undefined
  downloads: DownloadRoute | undefined
  queries: QueryRoutes | undefined
  /** The program downloads in progress. */
  readonly activeDownloads = new Set<InFlightWork>()
  readonly proxies: TrustedProxies
  /** Connections that arrived through the proxy port, mapped to that port's trusted proxies. */
  private readonly sharedPortProxies = new WeakMap<Socket, TrustedProxies>()
  private readonly placement: Placement
  private readonly guard: PortGuard
  private readonly exceededLimits: ExceededLimits
  private readonly nameWarnings: EndpointNameWarnings
  private readonly claimedHosts: ClaimedHosts
  readonly publicUrls: PublicUrls
  private readonly budget: BufferBudget
  private readonly findHostsWithoutCertificate: UpstreamPortOptions['findHostsWithoutCertificate']
  private readonly isPassthroughEnabled: boolean
  /** The current value of `proxy.timeout`. */
  proxyTimeoutMs: number
  private readonly endpointMachines: EndpointMachines
  private readonly logger: Logger
  private readonly loggedRefusals = new RepeatFilter(REFUSAL_LOG_INTERVAL_MS, TRACKED_REFUSALS_MAX)
  private readonly loadShedder: DialLoadShedder
  private readonly handshake: Handshake
  private readonly handshakeQueue: PacedQueue<() => void>
  /** Holds the cleanup of tunnels whose connection has ended. */
  private readonly teardownQueue: PacedQueue<() => void>
  private readonly host: TunnelContext
  private readonly announcements: AgentAnnouncements
  private readonly messageBytesMax: number
  private readonly bodyTimeoutMs: number
  private readonly scheme: 'http' | 'https'
  private readonly server: LocalServer

  constructor(options: UpstreamPortOptions) {
    const { placement, logger, metrics, limits, exceededLimits, guard } = options
    this.proxies = options.proxies
    this.placement = placement
    this.guard = guard
    this.exceededLimits = exceededLimits
    const run = (task: () => void): void => task()
    this.handshakeQueue = new PacedQueue(run, options.agentWork.schedule, BATCH_LIMITS)
    this.teardownQueue = new PacedQueue(run, options.agentWork.schedule, BATCH_LIMITS)
    metrics.watchQueues('tunnel', () => [this.handshakeQueue])
    this.tunnels = new TunnelSet(metrics)
    this.tunnelKeys = new TunnelKeys(options.calls)
    this.nameWarnings = new EndpointNameWarnings(options.findCaseVariants, logger)
    this.claimedHosts = options.claimedHosts
    this.budget = options.budget
    this.publicUrls = options.publicUrls
    this.findHostsWithoutCertificate = options.findHostsWithoutCertificate
    this.isPassthroughEnabled = options.isPassthroughEnabled
    this.proxyTimeoutMs = options.proxyTimeoutMs
    this.endpointMachines = new EndpointMachines(logger)
    this.logger = logger
    this.loadShedder = options.shedding ?? new DialLoadShedder()
    this.announcements = new AgentAnnouncements(logger, metrics)
    this.messageBytesMax = limits.maxMessageBytes
    this.bodyTimeoutMs = limits.handshakeTimeoutMs
    this.scheme = options.security ? 'https' : 'http'
    const tunnelLimits = new TunnelLimits({
      ...limits,
      isExempt: guard.isExempt,
      onLimitExceeded: (limit, address) =>
        exceededLimits.record(`upstream.limits.${limit}`, address),
    })
    const { tunnels, nameWarnings, endpointMachines, announcements } = this
    this.handshake = new Handshake({
      ...options,
      tunnels,
      limits: tunnelLimits,
      announcements,
      maxKeepAliveMs: limits.maxKeepAliveMs,
    })
    this.host = new TunnelContext({
      ...options,
      handshake: this.handshake,
      teardownQueue: this.teardownQueue,
      enroll: (body, publicKey) => this.enrollment?.respondOnTunnel(body, publicKey),
      tunnels,
      nameWarnings,
      endpointMachines,
      events: new TunnelEvents(options.emit),
      limits: tunnelLimits,
      drainingLimits: new TunnelLimits({
        ...limits,
        isExempt: guard.isExempt,
        onLimitExceeded() {},
      }),
      sessionConfig: buildTunnelSessionConfig(limits, options.budget, options.windowBytesMax),
    })
    this.server = this.createServer(options)
  }

  async listen(address: HostPort): Promise<HostPort> {
    return this.server.listen(address)
  }

  get port(): number {
    return this.server.port
  }

  /** Serves a connection that another process has accepted. Used instead of `listen`. */
  adopt(socket: Socket): void {
    this.server.adopt(socket)
  }

  /**
   * Takes over a listener's connection from the proxy port. This port's limits apply from now on,
   * but the client IP is still resolved with the proxy port's trusted proxies.
   */
  takeOver(connection: Http1Connection, request: Http1Request, proxies: TrustedProxies): void {
    const { socket } = request
    this.sharedPortProxies.set(socket, proxies)
    markTransferred(socket)
    if (this.guard.admit(socket)) return this.server.takeOver(connection, request)
    connection.handOver()
    socket.pause()
  }

  /** Serves a download or an enrollment challenge for the proxy port, which keeps the socket. */
  serve(clientRequest: ClientRequest, target: string, client: DownloadClient): void {
    const request = new LocalRequest(clientRequest, target, this.bodyTimeoutMs)
    request.track(this.guard.connectionMemory.getUse(request.socket))
    if (isDownloadPath(target)) void this.serveDownload(request, client)
    else void this.serveEnrollment(request, client.clientIp)
  }

  /** Starts draining: new listeners get a 503. Existing tunnels stay open. */
  startDraining(): void {
    this.handshake.startDraining()
  }

  /** Cancels draining: new listeners are accepted again, and no more are asked to reconnect. */
  stopDraining(): void {
    this.tunnels.stopDraining()
    this.handshake.stopDraining()
  }

  /** Asks all listeners to reconnect to other nodes. Resolves once all tunnels have closed. */
  async drain(options: DrainOptions): Promise<void> {
    this.startDraining()
    this.tunnels.redial({ reason: 'stops', ...options })
    await this.tunnels.waitUntilEmpty()
  }

  /** Closes every tunnel, aborting anything still in flight. */
  async close(): Promise<void> {
    this.startDraining()
    this.tunnels.end()
    await this.server.close()
  }

  private createServer({
    limits,
    security,
    guard,
    exceededLimits,
  }: UpstreamPortOptions): LocalServer {
    return new LocalServer({
      name: 'upstream',
      timeoutMs: limits.handshakeTimeoutMs,
      security,
      guard,
      handler: {
        respond: (request) => this.handleRequest(request),
        errorHeaders: () => this.placement.headers(),
        onMalformed: (socket) => guard.recordMalformedHead(socket),
        onHeadTimeout: (socket) =>
          exceededLimits.record('upstream.limits.handshake_timeout', peerAddress(socket)),
        onHeadFlood: (socket) => guard.ban(peerAddress(socket)),
      },
    })
  }

  private handleRequest(request: LocalRequest): undefined {
    const { queries } = this
    const { socket, rawHeaders, url } = request
    const client = (this.sharedPortProxies.get(socket) ?? this.proxies).resolveClient(
      socket,
      rawHeaders,
    )
    const { clientIp: address } = client
    const banReply = this.guard.checkBan(client)
    if (banReply !== undefined) this.refuse(request, banReply, address)
    else if (isDownloadPath(url)) {
      const isSecure = clientUsesTls(client.isProxy, rawHeaders, this.scheme)
      void this.serveDownload(request, { clientIp: address, isSecure })
    } else if (queries !== undefined && isNodeQueryPath(url)) {
      void this.serveQuery(queries, request, address)
    } else if (isEnrollmentPath(url)) void this.serveEnrollment(request, address)
    else this.handleHandshake(request, address)
  }

  /** Keeps the connection open after a challenge, which saves the POST a TLS handshake. */
  private async serveEnrollment(request: LocalRequest, address: string): Promise<void> {
    const reply =
      (await this.enrollment?.respond(request, address)) ?? requestError(404, 'not found')
    if (request.method !== 'GET' || this.sharedPortProxies.has(request.socket))
      return this.replyAndClose(request, reply)
    request.reply({ ...reply, headers: { ...reply.headers, ...this.placement.headers() } })
  }

  private async serveQuery(
    queries: QueryRoutes,
    request: LocalRequest,
    address: string,
  ): Promise<void> {
    const reply = await queries.respond(request, address)
    if (!this.guard.closeIfBadTokenFlood(request.socket, reply, address))
      this.replyAndClose(request, reply)
  }

  private async serveDownload(request: LocalRequest, client: DownloadClient): Promise<void> {
    const progress = {
      isComplete: false,
      isOpenEnded: false,
      transferredBytes: 0,
      hasBackpressure: false,
    }
    const work = { progress, abort: () => void request.socket.destroy() }
    if (!request.signal.aborted) this.activeDownloads.add(work)
    request.signal.addEventListener('abort', () => {
      progress.isComplete = true
      this.activeDownloads.delete(work)
    })
    request.reply(
      (await this.downloads?.respond(request, client)) ?? requestError(404, 'not found'),
    )
  }

  /**
   * Replies and closes the connection. Keep-alive is not possible, because the connection may have
   * come from the proxy port and its next request would have to be handled there.
   */
  private replyAndClose(request: LocalRequest, response: LocalReply): void {
    request.replyAndClose({
      ...response,
      headers: { ...response.headers, ...this.placement.headers() },
    })
  }

  private handleHandshake(request: LocalRequest, address: string): undefined {
    const { socket, isUpgrade } = request
    const isAdditionalTunnel = isUpgrade && this.placement.isAdditionalTunnel(request.headers)
    if (isAdditionalTunnel && this.loadShedder.isShedding(performance.now())) {
      this.exceededLimits.record('dials', address)
      this.refuse(request, SHED_ERROR, address)
      return
    }
    const complete = (): void => {
      void whenResolved(this.handshake.authorize(request, address), (authorizedListener) => {
        if (socket.destroyed || request.isDone) return
        if (this.guard.closeIfBadTokenFlood(socket, authorizedListener, address)) return
        if ('error' in authorizedListener) return this.refuse(request, authorizedListener, address)
        if (!isUpgrade) return this.refuse(request, WEBSOCKET_REQUIRED_ERROR, address)
        if (!isAdditionalTunnel) this.loadShedder.recordFirstDial(performance.now())
        if (socket.readableEnded) socket.destroy()
        else this.open(request, authorizedListener, address)
      })
    }
    // Wait one event-loop iteration to detect abandoned handshakes. If the listener gave up while
    // its connection was queued, the FIN is read only after the request. Then wait for earlier
    // teardowns, since the listener's previous tunnel may still hold its slot.
    afterNextPoll(() => this.teardownQueue.enqueue(() => this.handshakeQueue.gather(complete)))
  }

  private open(
    request: LocalRequest,
    authorizedListener: AuthorizedListener,
    address: string,
  ): void {
    const { socket } = request
    // This comes first because a lost tunnel may occupy the slot that the new one needs.
    this.tunnelKeys.closeLost(request.headers[LOST_TUNNELS_HEADER])
    const isProbe = request.headers[PROBE_HEADER] === '1'
    if (!isProbe && !this.budget.memory.admitsTunnel()) {
      this.exceededLimits.record('memory', address)
      return this.refuse(request, ERROR_REPLIES.lowMemory, address)
    }
    const registration = this.handshake.register(request, authorizedListener, address)
    if ('error' in registration) return this.refuse(request, registration, address)
    const { announcement, routeKey, endpointId, hosts, keepAliveMs, release } = registration
    socket.once('close', release)
    if (isProbe) return this.handleProbe(request)
    this.guard.connectionMemory.addTunnel(socket)
    if (this.scheme === 'https' && !this.sharedPortProxies.has(socket))
      limitTlsWrites(socket, this.budget)
    // Claim the hosts temporarily, only to detect conflicts for the warnings. The tunnel makes its
    // own claims once it opens.
    const releaseHostClaims = this.claimedHosts.open(hosts, routeKey)
    const hostsWithoutCertificate = this.findHostsWithoutCertificate(registration)
    const uncertifiedHosts = hostsWithoutCertificate
      .filter(({ isFinal }) => isFinal)
      .map(({ host }) => host)
    const warnings = [
      this.nameWarnings.getCaseWarning(routeKey, endpointId),
      this.claimedHosts.getConflictWarning(hosts, routeKey),
      announcement.features.has('serves-tls') && !this.isPassthroughEnabled
        ? PASSTHROUGH_OFF_WARNING
        : undefined,
      getTimeoutWarning(announcement, this.proxyTimeoutMs),
      ...hostsWithoutCertificate.map(({ notice }) => notice),
    ]
    const key = newTunnelKey()
    const headers = mergeObjects(
      this.placement.headers(),
      announcement.features.has('outlasts-outages') && {
        [TUNNEL_KEY_HEADER]: key,
        [OBSERVED_IP_HEADER]: getObservedIp(request, address),
      },
      this.announcements.responseHeaders(announcement),
      buildNoticeHeader(announcement, warnings),
      this.publicUrls.buildHeader(registration, uncertifiedHosts),
      this.endpointMachines.buildHeader(routeKey, announcement),
      keepAliveMs !== undefined && { [KEEP_ALIVE_HEADER]: String(keepAliveMs) },
      registration.supportsTokenRenewal &&
        Number.isFinite(registration.expiresAtMs) && {
          [RENEW_IN_HEADER]: String(getRenewalDelayMs(registration)),
        },
    )
    const head = this.server.handOver(request)
    const { messageBytesMax } = this
    acceptWebSocket(request, { socket, head, headers, messageBytesMax }, (transport) =>
      this.tunnelKeys.add(key, this.host.open(transport, registration)),
    )
    releaseHostClaims()
  }

  private handleProbe(request: LocalRequest): void {
    const { socket } = request
    const { runtime, sessionConfig } = this.host.options
    const head = this.server.handOver(request)
    const { messageBytesMax } = this
    const headers = this.placement.headers()
    acceptWebSocket(request, { socket, head, headers, messageBytesMax }, (transport) =>
      answerProbe(transport, runtime, sessionConfig.thirdPartyPeer),
    )
  }

  /**
   * Rejects a handshake. The response includes the node id, because listeners treat a rejection as
   * final only if it comes from a Piko node.
   */
  private refuse(
    request: LocalRequest,
    refusal: UpstreamError & Pick<LocalReply, 'json'>,
    address: string,
  ): void {
    if (request.isUpgrade) this.logRefusal(request, refusal, address)
    const { status, error, json } = refusal
    const headers = { ...refusal.headers, ...this.placement.headers() }
    request.replyAndClose({
      status,
      error,
      kind: error === '' ? 'empty' : 'request',
      headers,
      ...(json && { json }),
    })
  }

  /**
   * Logs a rejected handshake, so that the node's operator can diagnose why an agent cannot
   * connect. The token is never logged.
   */
  private logRefusal(
    { url, headers }: LocalRequest,
    { status, error }: UpstreamError,
    address: string,
  ) {
    if (!this.loggedRefusals.isNew(`${address} ${error}`, performance.now())) return
    const tenantId = headers[TENANT_HEADER]
    const [path = ''] = url.split('?')
    // A 503 sends the listener to another node, which is part of normal operation.
    this.logger[status === 503 ? 'debug' : 'warn']('listener refused', {
      'endpoint-id': path.slice(path.lastIndexOf('/') + 1).slice(0, LOGGED_LENGTH_MAX),
      ...(typeof tenantId === 'string' && { 'tenant-id': tenantId.slice(0, LOGGED_LENGTH_MAX) }),
      'client-ip': address,
      status,
      reason: error,
    })
  }
}

/** Calls `callback` after the event loop has polled its sockets once more. */
function afterNextPoll(callback: () => void): void {
  setImmediate(() => setImmediate(callback))
}

/**
 * How long a `piko doctor` probe session stays open. The probe's pings need only one round trip.
 */
const PROBE_TIMEOUT_MS = 10_000

/**
 * Answers the pings of `piko doctor`. The session is not registered as an upstream, so it creates
 * no endpoint, event or usage.
 */
function answerProbe(transport: Transport, runtime: MuxSharedState, config: SessionConfig): void {
  const end = (): void => connection.close(GoAwayCode.normal, new YamuxError('closed'))
  const timer = setTimeout(end, PROBE_TIMEOUT_MS).unref()
  const connection = new MuxConnection(
    transport,
    {
      onStreamAccepted: (stream) => stream.reset(),
      peerGoAway() {},
      closed: () => clearTimeout(timer),
    },
    { runtime, config },
  )
}

/** Returns a warning if the agent's timeout for its service is longer than this node's. */
function getTimeoutWarning(
  announcement: AgentAnnouncement,
  proxyTimeoutMs: number,
): string | undefined {
  const { timeoutMs = 0 } = announcement
  if (proxyTimeoutMs === 0 || timeoutMs <= proxyTimeoutMs) return undefined
  return (
    `the listener's timeout of ${formatDuration(timeoutMs)} exceeds the node's ` +
    `proxy.timeout, so requests get a 504 after ${formatDuration(proxyTimeoutMs)}`
  )
}
