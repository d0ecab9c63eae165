import type { IncomingMessage, Server } from 'node:http'
import type { Socket } from 'node:net'
import { RENEW_IN_FIELD } from '../../announcement/token-renewal.ts'
import { whenKnown, type PortGate } from '../../auth/port-gate.ts'
import type { Logger } from '../../log/logger.ts'
import type { Metrics } from '../../metrics/metrics.ts'
import type { MuxShared } from '../../mux/mux-connection.ts'
import type { PortSecurity } from '../../net/edge/socket-server.ts'
import { ERROR_RESPONSES, type ErrorResponse } from '../../net/http/error-response.ts'
import {
  CONNECTION_CHECK_MS,
  createPortServer,
  type RequestHandler,
} from '../../net/edge/http-server.ts'
import type { OriginCheck } from '../../net/http/origin-check.ts'
import { parserErrorKind, parserErrorResponse } from '../../net/edge/parser-error.ts'
import { ServerConnections, type ServerConnection } from '../../net/edge/server-connection.ts'
import {
  adoptConnection,
  boundPort,
  closeServer,
  listen,
  serveAccepted,
} from '../../net/socket/listen.ts'
import { peerAddress } from '../../net/socket/peer-address.ts'
import type { HostPort } from '../../std/host-port.ts'
import { WebSocketAcceptor } from '../../websocket/accept.ts'
import type { HeldBudget } from '../../yamux/config.ts'
import type { NewEvent } from '../events/event.ts'
import type { ExceededLimits } from '../limits/exceeded-limits.ts'
import type { PortGuard } from '../limits/port-guard.ts'
import type { EndpointPolicies } from '../policy/endpoint-policy.ts'
import type { TenantQuotas } from '../tenants/quotas.ts'
import type { EndpointRegistry } from '../upstreams/registry.ts'
import { AgentAnnouncements, noticeTo } from './agent-announcements.ts'
import type { ClaimedHosts } from './claimed-hosts.ts'
import { DialShedding, SHED } from './dial-shedding.ts'
import { EndpointNameAdvice, type CaseVariants } from './endpoint-name-advice.ts'
import { FIELDS_MAX, Handshake, type Authorized } from './handshake.ts'
import type { Placement } from './placement.ts'
import { renewInMs } from './token-expiry.ts'
import { timeoutAdvice } from './timeout-advice.ts'
import { TunnelEvents } from './tunnel-events.ts'
import { TunnelHost, type TunnelUsage } from './tunnel-host.ts'
import type { PublicUrls } from './public-urls.ts'
import { RefusedListeners } from './refused-listeners.ts'
import { EndpointMachines } from './endpoint-machines.ts'
import type { UpstreamLimits } from './settings.ts'
import { TunnelLimits } from './tunnel-limits.ts'
import { TunnelSet, type DrainOptions } from './tunnel-set.ts'
import { tunnelSessionConfig } from './tunnel-session-config.ts'
import { errorResponseOf, writeUpgradeError, type UpstreamError } from './upstream-errors.ts'

export interface UpstreamPortOptions {
  /** The port speaks TLS. */
  readonly security?: PortSecurity | undefined
  readonly registry: EndpointRegistry
  readonly runtime: MuxShared
  readonly gate: PortGate
  /** Which web pages may register. */
  readonly origins: OriginCheck
  readonly quotas: TenantQuotas
  /** Whether tenants have endpoints of their own, or share them all. */
  readonly tenantNamespaces: boolean
  /** How long requests may go on after the token of their tunnel has expired. */
  readonly graceMs: number
  readonly policies: Pick<EndpointPolicies, 'listenerRefusal'>
  readonly placement: Placement
  readonly caseVariants: CaseVariants
  readonly claimedHosts: ClaimedHosts
  /** The hosts that the listeners of each tenant may claim. */
  readonly tenantHosts: { get(tenantId: string): readonly string[] | undefined }
  readonly publicUrls: PublicUrls
  /** Whether clients of this node reach services that have a certificate of their own. */
  readonly passesTls: boolean
  readonly proxyTimeoutMs: number
  readonly emit: (event: NewEvent) => void
  readonly usage: TunnelUsage
  readonly logger: Logger
  readonly metrics: Metrics
  readonly limits: UpstreamLimits
  readonly guard: PortGuard
  readonly exceeded: ExceededLimits
  /** Shared with the relay sessions, which hold responses as well. */
  readonly budget: HeldBudget
  /** How many bytes may be in flight to this side on one stream of a tunnel. */
  readonly windowBytesMax: number
  /** Default: by the event loop of this process. */
  readonly shedding?: DialShedding
}

const PASSES_NO_TLS = 'clients of this node get no TLS connections: proxy.tls.passthrough is off'

/**
 * The upstream port: listeners open a WebSocket and name their endpoint; each becomes an upstream
 * in the registry for as long as its tunnel lives.
 *
 *     request ──▶ Handshake ──▶ 101 ──▶ Tunnel in the TunnelSet and the registry
 *                     └───────▶ refusal
 */
export class UpstreamPort {
  readonly tunnels: TunnelSet
  private readonly placement: Placement
  private readonly guard: PortGuard
  private readonly exceeded: ExceededLimits
  private readonly nameAdvice: EndpointNameAdvice
  private readonly claimedHosts: ClaimedHosts
  private readonly publicUrls: PublicUrls
  private readonly passesTls: boolean
  /** `proxy.timeout` as it holds now. */
  proxyTimeoutMs: number
  private readonly endpointMachines: EndpointMachines
  private readonly refusedListeners: RefusedListeners
  private readonly shedding: DialShedding
  private readonly handshake: Handshake
  private readonly host: TunnelHost
  private readonly acceptor: WebSocketAcceptor
  private readonly http: Server

  constructor(options: UpstreamPortOptions) {
    const { placement, logger, metrics, limits, exceeded, guard } = options
    this.placement = placement
    this.guard = guard
    this.exceeded = exceeded
    this.tunnels = new TunnelSet(metrics)
    this.nameAdvice = new EndpointNameAdvice(options.caseVariants, logger)
    this.claimedHosts = options.claimedHosts
    this.publicUrls = options.publicUrls
    this.passesTls = options.passesTls
    this.proxyTimeoutMs = options.proxyTimeoutMs
    this.endpointMachines = new EndpointMachines(logger)
    this.refusedListeners = new RefusedListeners(logger)
    this.shedding = options.shedding ?? new DialShedding()
    const announcements = new AgentAnnouncements(logger, metrics)
    const tunnelLimits = new TunnelLimits({
      ...limits,
      exceeded: (limit, address) => exceeded.note(`upstream.limits.${limit}`, address),
    })
    const { tunnels, nameAdvice, endpointMachines } = this
    this.handshake = new Handshake({ ...options, tunnels, limits: tunnelLimits, announcements })
    this.host = new TunnelHost({
      ...options,
      handshake: this.handshake,
      tunnels,
      nameAdvice,
      endpointMachines,
      events: new TunnelEvents(options.emit),
      limits: tunnelLimits,
      sessionConfig: tunnelSessionConfig(limits, options.budget, options.windowBytesMax),
    })
    this.acceptor = new WebSocketAcceptor(
      ({ headers }) => ({ ...placement.fields(), ...announcements.responseFields(headers) }),
      limits.maxMessageBytes,
    )
    this.http = this.createHttpServer(limits.handshakeTimeoutMs, options.security)
    guard.attach(this.http, () => this.http.headersTimeout)
  }

  async listen(address: HostPort): Promise<HostPort> {
    return listen(this.http, address, 'upstream')
  }

  get port(): number {
    return boundPort(this.http)
  }

  /** Takes connections that another process accepts, by `adopt`, in place of `listen`. */
  serveAccepted(): void {
    serveAccepted(this.http)
  }

  adopt(socket: Socket): void {
    adoptConnection(this.http, socket)
  }

  /** Listeners that dial are refused with 503 from now on; those that have a tunnel keep it. */
  leave(): void {
    this.handshake.leave()
  }

  /** Undoes `leave`. */
  stay(): void {
    this.tunnels.stay()
    this.handshake.stay()
  }

  /** Sends the listeners to other nodes. Resolves when all tunnels are done. */
  async drain(options: DrainOptions): Promise<void> {
    this.leave()
    this.tunnels.redial({ reason: 'stops', ...options })
    await this.tunnels.untilEmpty()
  }

  /** Ends every tunnel, and cuts what is still on it. */
  async close(): Promise<void> {
    this.leave()
    this.tunnels.end()
    const closed = closeServer(this.http)
    // Not the tunnels, which node:http no longer knows, but requests for a tunnel.
    this.http.closeAllConnections()
    this.guard.close()
    await closed
  }

  private createHttpServer(handshakeTimeoutMs: number, security?: PortSecurity): Server {
    return createPortServer({
      limits: {
        headMs: handshakeTimeoutMs,
        requestMs: handshakeTimeoutMs,
        fieldsMax: FIELDS_MAX,
        checkMs: CONNECTION_CHECK_MS,
      },
      connections: new ServerConnections(),
      security,
      handler: {
        request: this.refuseRequest,
        upgrade: (connection, request, head) => this.upgrade(connection, request, head),
        malformed: (error, socket) => this.onMalformed(error, socket),
        endless: (socket) => this.guard.ban(peerAddress(socket)),
      },
    })
  }

  private upgrade(connection: ServerConnection, request: IncomingMessage, head: Buffer): void {
    const { socket } = connection
    connection.last()
    const isFurther = this.placement.isFurther(request.headers)
    if (isFurther && this.shedding.isOn(performance.now())) {
      this.exceeded.note('dials', peerAddress(socket))
      return this.refuseUpgrade(request, SHED)
    }
    // The end of a dial that was given up while it waited is read one turn after its request.
    afterNextPoll(() => {
      void whenKnown(this.handshake.authorize(request), (authorized) => {
        if (socket.destroyed || this.guard.cutsOff(socket, authorized)) return
        if ('error' in authorized) return this.refuseUpgrade(request, authorized)
        if (!isFurther) this.shedding.firstDialled(performance.now())
        if (socket.readableEnded) socket.destroy()
        else this.open(request, { socket, head, authorized })
      })
    })
  }

  private open(
    request: IncomingMessage,
    { socket, head, authorized }: { socket: Socket; head: Buffer; authorized: Authorized },
  ): void {
    const registration = this.handshake.register(request, authorized)
    if ('error' in registration) return this.refuseUpgrade(request, registration)
    const { agent, routeKey, endpointId, hosts, release } = registration
    socket.once('close', release)
    if (hosts.length > 0) socket.once('close', this.claimedHosts.open(hosts, routeKey))
    const advice = [
      this.nameAdvice.adviceOnVariants(routeKey, endpointId),
      this.claimedHosts.adviceOn(hosts, routeKey),
      agent.features.has('serves-tls') && !this.passesTls ? PASSES_NO_TLS : undefined,
      timeoutAdvice(agent, this.proxyTimeoutMs),
    ]
    const fields = {
      ...noticeTo(agent, advice),
      ...this.publicUrls.fieldOf(registration),
      ...this.endpointMachines.fieldFor(routeKey, agent),
      ...(registration.renewsToken && { [RENEW_IN_FIELD]: String(renewInMs(registration)) }),
    }
    this.acceptor.accept(request, { socket, head, fields }, (transport) =>
      this.host.open(transport, registration),
    )
  }

  /** Listeners take a refusal for final only when its response names the node. */
  private refuseUpgrade(request: IncomingMessage, refusal: UpstreamError): void {
    this.refusedListeners.refused(request, refusal)
    writeUpgradeError(request.socket, refusal, this.placement.fields())
  }

  /** The head was malformed, too large or late. */
  private onMalformed(error: Error, socket: Socket): ErrorResponse | undefined {
    if (parserErrorKind(error) === 'late') {
      this.exceeded.note('upstream.limits.handshake_timeout', peerAddress(socket))
    }
    if (this.guard.isFlooding(error, socket)) return undefined
    return { ...parserErrorResponse(error), fields: this.placement.fields() }
  }

  /** A request without an upgrade: the response says what the port is for. */
  private readonly refuseRequest: RequestHandler['request'] = (
    connection,
    request,
    response,
    expectation,
  ) => {
    if (expectation === 'unknown')
      return connection.refuse(response, ERROR_RESPONSES.unknownExpectation)
    connection.last()
    void whenKnown(this.handshake.authorize(request), (authorized) => {
      if (this.guard.cutsOff(request.socket, authorized)) return
      const error = { status: 426, error: 'listeners connect with a WebSocket' }
      const refusal = 'error' in authorized ? authorized : error
      connection.refuse(response, errorResponseOf(refusal, this.placement.fields()))
    })
  }
}

/** Calls `act` when the event loop has polled its sockets once more. */
function afterNextPoll(act: () => void): void {
  setImmediate(() => setImmediate(act))
}
