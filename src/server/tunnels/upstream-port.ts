import type { Socket } from 'node:net'
import type { AgentAnnouncement } from '../../protocol/agent-announcement.ts'
import { PROBE_FIELD, RENEW_IN_FIELD, TENANT_FIELD } from '../../protocol/header-fields.ts'
import { whenKnown, type PortGate } from '../../auth/port-gate.ts'
import type { Logger } from '../../log/logger.ts'
import type { Metrics } from '../../metrics/metrics.ts'
import { type MuxShared, MuxConnection } from '../../mux/mux-connection.ts'
import type { Transport } from '../../mux/transport.ts'
import type { Http1Connection } from '../../net/edge/http1-connection.ts'
import type { Http1Request } from '../../net/edge/http1-request.ts'
import type { ClientRequest } from '../../net/edge/client-request.ts'
import { LocalRequest, type Reply } from '../../net/edge/local-request.ts'
import { LocalServer } from '../../net/edge/local-server.ts'
import type { PortSecurity } from '../../net/edge/socket-server.ts'
import { type LocalReply, requestError } from '../../net/http/local-reply.ts'
import type { OriginCheck } from '../../net/http/origin-check.ts'
import { isDownloadPath, isEnrollmentPath } from '../../net/http/port-routes.ts'
import { moveConnection } from '../../net/socket/moved-connection.ts'
import { peerAddress } from '../../net/socket/peer-address.ts'
import { formatDuration } from '../../std/duration.ts'
import type { HeldBudget } from '../../std/held-budget.ts'
import type { HostPort } from '../../std/host-port.ts'
import { RepeatFilter } from '../../std/repeat-filter.ts'
import { acceptWebSocket } from '../../websocket/accept.ts'
import type { SessionConfig } from '../../yamux/config.ts'
import { YamuxError } from '../../yamux/errors.ts'
import { GoAwayCode } from '../../yamux/frame.ts'
import type { CertifiedListener, UncertifiedHost } from '../certificates/port-tls.ts'
import type { NewEvent } from '../events/event.ts'
import type { ExceededLimits } from '../limits/exceeded-limits.ts'
import type { PortGuard } from '../limits/port-guard.ts'
import { type Client, speaksTls, type TrustedProxies } from '../access/client-address.ts'
import type { EndpointPolicies } from '../access/endpoint-policy.ts'
import type { TenantQuotas } from '../tenants/quotas.ts'
import type { TenantDirectory } from '../tenants/tenant-directory.ts'
import type { EndpointRegistry } from '../upstreams/registry.ts'
import { AgentAnnouncements, noticeTo } from './agent-announcements.ts'
import type { ClaimedHosts } from './claimed-hosts.ts'
import { DialShedding, SHED } from './dial-shedding.ts'
import { EndpointMachines } from './endpoint-machines.ts'
import { EndpointNameAdvice, type CaseVariants } from './endpoint-name-advice.ts'
import { Handshake, type Authorized } from './handshake.ts'
import type { Placement } from './placement.ts'
import type { PublicUrls } from './public-urls.ts'
import type { UpstreamLimits } from './settings.ts'
import { renewInMs } from './token-expiry.ts'
import { TunnelEvents } from './tunnel-events.ts'
import { TunnelHost, type TunnelUsage } from './tunnel-host.ts'
import { TunnelLimits } from './tunnel-limits.ts'
import { tunnelSessionConfig } from './tunnel-session-config.ts'
import { TunnelSet, type DrainOptions } from './tunnel-set.ts'
import type { UpstreamError } from './upstream-errors.ts'

export interface UpstreamPortOptions {
  /** Set if the port terminates TLS. */
  readonly security?: PortSecurity | undefined
  readonly registry: EndpointRegistry
  readonly runtime: MuxShared
  readonly gate: PortGate
  /** The trusted proxies in front of this port. */
  readonly proxies: TrustedProxies
  /** Decides which web origins may register. */
  readonly origins: OriginCheck
  readonly quotas: TenantQuotas
  readonly tenants: Pick<TenantDirectory, 'namespaceOf'>
  /** How long in-flight requests may continue after their tunnel's token has expired. */
  readonly graceMs: () => number
  readonly policies: Pick<EndpointPolicies, 'listenerRefusal'>
  readonly placement: Placement
  readonly caseVariants: CaseVariants
  readonly claimedHosts: ClaimedHosts
  /** The hosts that each tenant's listeners may claim. */
  readonly tenantHosts: { get(tenantId: string): readonly string[] | undefined }
  readonly publicUrls: PublicUrls
  /** Returns a listener's host names that have no certificate. */
  readonly uncertified: (listener: CertifiedListener) => readonly UncertifiedHost[]
  /** The host at which listeners dial the proxy port. */
  readonly agentHost?: () => string | undefined
  /** Whether TLS passthrough is enabled on this node. */
  readonly passesTls: boolean
  readonly proxyTimeoutMs: number
  readonly emit: (event: NewEvent) => void
  readonly usage: TunnelUsage
  readonly logger: Logger
  readonly metrics: Metrics
  readonly limits: UpstreamLimits
  readonly guard: PortGuard
  readonly exceeded: ExceededLimits
  /** Shared with the relay sessions, which also buffer responses. */
  readonly budget: HeldBudget
  /** The maximum receive window for one tunnel stream. */
  readonly windowBytesMax: number
  /** How long a tunnel keeps its streams while its listener is unresponsive. */
  readonly outageTimeoutMs: number
  /** Defaults to shedding based on this process's event-loop utilization. */
  readonly shedding?: DialShedding
}

/** Serves agents that enroll or request their next token (protocol/enrollment.ts). */
export interface EnrollmentRoute {
  /** `address` is the client IP as reported by trusted proxies. The promise never rejects. */
  respond(request: LocalRequest, address: string): Promise<LocalReply>
}

export type DownloadClient = Pick<Client, 'namedAddress' | 'isSecure'>

/** Serves downloads of the Piko program and its install script. */
export interface DownloadRoute {
  /** The promise never rejects. */
  respond(request: LocalRequest, client: DownloadClient): Promise<Reply>
}

const PASSES_NO_TLS = 'this node does not pass TLS connections through: proxy.tls.passthrough is off'

const NEEDS_WEBSOCKET: UpstreamError = { status: 426, error: 'listeners connect with a WebSocket' }

/** Agents retry constantly, so each pair of address and reason is logged only once per interval. */
const REPEAT_MS = 60_000
/** The maximum number of address and reason pairs to track. */
const REMEMBERED_MAX = 1_000
/** Client-supplied strings are truncated to this length in logs. */
const SHOWN_MAX = 100

/**
 * The upstream port. Listeners open a WebSocket for their endpoint, and each is registered as an
 * upstream for the lifetime of its tunnel.
 *
 *     request ──▶ Handshake ──▶ 101 ──▶ Tunnel in the TunnelSet and the registry
 *                     └───────▶ refusal
 */
export class UpstreamPort {
  readonly tunnels: TunnelSet
  enrollment: EnrollmentRoute | undefined
  downloads: DownloadRoute | undefined
  readonly proxies: TrustedProxies
  /** Connections that arrived through the proxy port, mapped to that port's trusted proxies. */
  private readonly takenOver = new WeakMap<Socket, TrustedProxies>()
  private readonly placement: Placement
  private readonly guard: PortGuard
  private readonly exceeded: ExceededLimits
  private readonly nameAdvice: EndpointNameAdvice
  private readonly claimedHosts: ClaimedHosts
  private readonly publicUrls: PublicUrls
  private readonly uncertified: UpstreamPortOptions['uncertified']
  private readonly passesTls: boolean
  /** The current value of `proxy.timeout`. */
  proxyTimeoutMs: number
  private readonly endpointMachines: EndpointMachines
  private readonly logger: Logger
  private readonly loggedRefusals = new RepeatFilter(REPEAT_MS, REMEMBERED_MAX)
  private readonly shedding: DialShedding
  private readonly handshake: Handshake
  private readonly host: TunnelHost
  private readonly announcements: AgentAnnouncements
  private readonly messageBytesMax: number
  private readonly bodyMs: number
  private readonly scheme: 'http' | 'https'
  private readonly server: LocalServer

  constructor(options: UpstreamPortOptions) {
    const { placement, logger, metrics, limits, exceeded, guard } = options
    this.proxies = options.proxies
    this.placement = placement
    this.guard = guard
    this.exceeded = exceeded
    this.tunnels = new TunnelSet(metrics)
    this.nameAdvice = new EndpointNameAdvice(options.caseVariants, logger)
    this.claimedHosts = options.claimedHosts
    this.publicUrls = options.publicUrls
    this.uncertified = options.uncertified
    this.passesTls = options.passesTls
    this.proxyTimeoutMs = options.proxyTimeoutMs
    this.endpointMachines = new EndpointMachines(logger)
    this.logger = logger
    this.shedding = options.shedding ?? new DialShedding()
    this.announcements = new AgentAnnouncements(logger, metrics)
    this.messageBytesMax = limits.maxMessageBytes
    this.bodyMs = limits.handshakeTimeoutMs
    this.scheme = options.security ? 'https' : 'http'
    const tunnelLimits = new TunnelLimits({
      ...limits,
      isExempt: guard.isExempt,
      exceeded: (limit, address) => exceeded.note(`upstream.limits.${limit}`, address),
    })
    const { tunnels, nameAdvice, endpointMachines, announcements } = this
    this.handshake = new Handshake({ ...options, tunnels, limits: tunnelLimits, announcements })
    this.host = new TunnelHost({
      ...options,
      handshake: this.handshake,
      tunnels,
      nameAdvice,
      endpointMachines,
      events: new TunnelEvents(options.emit),
      limits: tunnelLimits,
      asideLimits: new TunnelLimits({ ...limits, isExempt: guard.isExempt, exceeded() {} }),
      sessionConfig: tunnelSessionConfig(limits, options.budget, options.windowBytesMax),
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
   * Takes over a listener that dialled the proxy port. This port's limits apply from now on, but
   * the client IP is still resolved with the proxy port's `proxies`.
   */
  takeOver(connection: Http1Connection, request: Http1Request, proxies: TrustedProxies): void {
    const { socket } = request
    this.takenOver.set(socket, proxies)
    moveConnection(socket)
    if (this.guard.admit(socket)) return this.server.takeOver(connection, request)
    connection.handOver()
    socket.pause()
  }

  /** Serves a program download that arrived on the proxy port, which keeps the connection. */
  download(asked: ClientRequest, target: string, client: DownloadClient): void {
    void this.handOut(new LocalRequest(asked, target, this.bodyMs), client)
  }

  /** Starts refusing new listeners with a 503. Existing tunnels stay open. */
  leave(): void {
    this.handshake.leave()
  }

  /** Undoes `leave`. */
  stay(): void {
    this.tunnels.stay()
    this.handshake.stay()
  }

  /** Moves the listeners to other nodes. Resolves once all tunnels have closed. */
  async drain(options: DrainOptions): Promise<void> {
    this.leave()
    this.tunnels.redial({ reason: 'stops', ...options })
    await this.tunnels.untilEmpty()
  }

  /** Closes every tunnel, aborting anything still in flight. */
  async close(): Promise<void> {
    this.leave()
    this.tunnels.end()
    await this.server.close()
  }

  private createServer({ limits, security, guard, exceeded }: UpstreamPortOptions): LocalServer {
    return new LocalServer({
      name: 'upstream',
      timeoutMs: limits.handshakeTimeoutMs,
      security,
      guard,
      handler: {
        respond: (request) => this.take(request),
        refusalFields: () => this.placement.fields(),
        malformed: (socket) => guard.sentMalformed(socket),
        late: (socket) => exceeded.note('upstream.limits.handshake_timeout', peerAddress(socket)),
        endless: (socket) => guard.ban(peerAddress(socket)),
      },
    })
  }

  private take(request: LocalRequest): undefined {
    const { enrollment } = this
    const { socket, rawHeaders, url } = request
    const client = (this.takenOver.get(socket) ?? this.proxies).clientOf(socket, rawHeaders)
    const { namedAddress: address } = client
    const banned = this.guard.banRefusal(client)
    if (banned !== undefined) this.refuse(request, banned, address)
    else if (isDownloadPath(url)) {
      const isSecure = speaksTls(client.isProxy, rawHeaders, this.scheme)
      void this.handOut(request, { namedAddress: address, isSecure })
    } else if (enrollment === undefined || !isEnrollmentPath(url)) this.dialled(request, address)
    else void enrollment.respond(request, address).then((reply) => this.respondLast(request, reply))
  }

  private async handOut(request: LocalRequest, client: DownloadClient): Promise<void> {
    request.reply(
      (await this.downloads?.respond(request, client)) ?? requestError(404, 'not found'),
    )
  }

  /**
   * Replies and closes the connection. It may have come from the proxy port, where its next request
   * would belong.
   */
  private respondLast(request: LocalRequest, response: LocalReply): void {
    request.replyAndClose({
      ...response,
      fields: { ...response.fields, ...this.placement.fields() },
    })
  }

  private dialled(request: LocalRequest, address: string): undefined {
    const { socket, signal, asksForUpgrade } = request
    const isFurther = asksForUpgrade && this.placement.isFurther(request.headers)
    if (isFurther && this.shedding.isOn(performance.now())) {
      this.exceeded.note('dials', address)
      this.refuse(request, SHED, address)
      return
    }
    // Wait one event-loop iteration: if the listener abandoned the dial while it was queued, its
    // FIN is read only after its request.
    afterNextPoll(() => {
      void whenKnown(this.handshake.authorize(request, address), (authorized) => {
        if (socket.destroyed || signal.aborted) return
        if (this.guard.cutsOff(socket, authorized, address)) return
        if ('error' in authorized) return this.refuse(request, authorized, address)
        if (!asksForUpgrade) return this.refuse(request, NEEDS_WEBSOCKET, address)
        if (!isFurther) this.shedding.firstDialled(performance.now())
        if (socket.readableEnded) socket.destroy()
        else this.open(request, authorized, address)
      })
    })
  }

  private open(request: LocalRequest, authorized: Authorized, address: string): void {
    const { socket } = request
    const registration = this.handshake.register(request, authorized, address)
    if ('error' in registration) return this.refuse(request, registration, address)
    const { agent, routeKey, endpointId, hosts, release } = registration
    socket.once('close', release)
    if (request.headers[PROBE_FIELD] === '1') return this.probed(request)
    // A temporary claim, only to compute the warnings. The tunnel makes its own claims.
    const unclaim = this.claimedHosts.open(hosts, routeKey)
    const uncertified = this.uncertified(registration)
    const deadHosts = uncertified.filter(({ isFinal }) => isFinal).map(({ host }) => host)
    const advice = [
      this.nameAdvice.adviceOnVariants(routeKey, endpointId),
      this.claimedHosts.adviceOn(hosts, routeKey),
      agent.features.has('serves-tls') && !this.passesTls ? PASSES_NO_TLS : undefined,
      timeoutAdvice(agent, this.proxyTimeoutMs),
      ...uncertified.map(({ notice }) => notice),
    ]
    const fields = {
      ...this.placement.fields(),
      ...this.announcements.responseFields(agent),
      ...noticeTo(agent, advice),
      ...this.publicUrls.fieldOf(registration, deadHosts),
      ...this.endpointMachines.fieldFor(routeKey, agent),
      ...(registration.renewsToken && { [RENEW_IN_FIELD]: String(renewInMs(registration)) }),
    }
    const head = this.server.handOver(request)
    const { messageBytesMax } = this
    acceptWebSocket(request, { socket, head, fields, messageBytesMax }, (transport) =>
      this.host.open(transport, registration),
    )
    unclaim()
  }

  private probed(request: LocalRequest): void {
    const { socket } = request
    const { runtime, sessionConfig } = this.host.options
    const head = this.server.handOver(request)
    const { messageBytesMax } = this
    const fields = this.placement.fields()
    acceptWebSocket(request, { socket, head, fields, messageBytesMax }, (transport) =>
      answerProbe(transport, runtime, sessionConfig.foreign),
    )
  }

  /** Listeners treat a rejection as final only if the response identifies the node. */
  private refuse(request: LocalRequest, refusal: UpstreamError, address: string): void {
    if (request.asksForUpgrade) this.logRefusal(request, refusal, address)
    const { status, error } = refusal
    const fields = { ...refusal.fields, ...this.placement.fields() }
    request.replyAndClose({ status, error, kind: error === '' ? 'empty' : 'request', fields })
  }

  /**
   * Logs a rejection so that the node's operator can help the agent's. The token is never logged.
   */
  private logRefusal(
    { url, headers }: LocalRequest,
    { status, error }: UpstreamError,
    address: string,
  ) {
    if (!this.loggedRefusals.isNew(`${address} ${error}`, performance.now())) return
    const tenantId = headers[TENANT_FIELD]
    const [path = ''] = url.split('?')
    // A 503 sends the listener to another node, which is part of normal operation.
    this.logger[status === 503 ? 'debug' : 'warn']('listener refused', {
      'endpoint-id': path.slice(path.lastIndexOf('/') + 1).slice(0, SHOWN_MAX),
      ...(typeof tenantId === 'string' && { 'tenant-id': tenantId.slice(0, SHOWN_MAX) }),
      'client-ip': address,
      status,
      reason: error,
    })
  }
}

/** Calls `callback` after the event loop has polled its sockets once more. */
function afterNextPoll(act: () => void): void {
  setImmediate(() => setImmediate(act))
}

/** How long a probe session stays open. Its pings need only one round trip. */
const PROBE_MS = 10_000

/**
 * Answers the pings of `piko doctor`. The session is not registered as an upstream, so it creates
 * no endpoint, event or usage.
 */
function answerProbe(transport: Transport, runtime: MuxShared, config: SessionConfig): void {
  const end = (): void => connection.close(GoAwayCode.normal, new YamuxError('closed'))
  const timer = setTimeout(end, PROBE_MS).unref()
  const connection = new MuxConnection(
    transport,
    { accepted: (stream) => stream.reset(), peerGoAway() {}, closed: () => clearTimeout(timer) },
    { runtime, config },
  )
}

/** Returns a warning if the agent's timeout for its service is longer than this node's. */
function timeoutAdvice(agent: AgentAnnouncement, proxyTimeoutMs: number): string | undefined {
  const { timeoutMs = 0 } = agent
  if (proxyTimeoutMs === 0 || timeoutMs <= proxyTimeoutMs) return undefined
  return (
    `the listener's timeout of ${formatDuration(timeoutMs)} exceeds the node's proxy.timeout: ` +
    `requests get a 504 after ${formatDuration(proxyTimeoutMs)}`
  )
}
