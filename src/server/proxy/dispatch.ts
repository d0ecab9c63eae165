import type { Socket } from 'node:net'
import { HALF_CLOSE_FIELD, TARGET_FIELD } from '../../protocol/header-fields.ts'
import { encodeTargetHeader, type TargetHeader } from '../../protocol/target-header.ts'
import { parseTarget, TARGET_FORMS } from '../../protocol/target.ts'
import { fieldValue } from '../../http/fields.ts'
import { wantsUpgrade } from '../../http/hop-by-hop.ts'
import { nodeTimeoutMs } from '../../http1/response-timeout.ts'
import type { ConnectionCounters } from '../../metrics/connection-metrics.ts'
import type { ClientRequest } from '../../net/edge/client-request.ts'
import { Http1Request } from '../../net/edge/http1-request.ts'
import { nodeHead } from '../../net/edge/local-request.ts'
import { type LocalReply, badRequest, requestError } from '../../net/http/local-reply.ts'
import type { OriginCheck } from '../../net/http/origin-check.ts'
import { AllowList } from '../../net/limits/allow-list.ts'
import type { ClientConnection, DisappearedClients } from '../../net/socket/disappeared-clients.ts'
import { hasProxiedPeer } from '../../net/socket/peer-address.ts'
import { formatHostPort } from '../../std/host-port.ts'
import { acceptWebSocket, handshakeRefusal } from '../../websocket/accept.ts'
import {
  callerName,
  isDial,
  isDownload,
  loopRefusal,
  readEdgeRequest,
  refusalOf,
  type EdgeRequest,
  type EdgeSettings,
} from '../edge/edge-request.ts'
import type { SlowBodies } from '../edge/slow-bodies.ts'
import { isPlainWithBody, UpgradeBody } from '../exchange/upgrade-body.ts'
import { ConnectionExchange } from '../exchange/connection-exchange.ts'
import { HttpExchange, type HttpExchangeOptions } from '../exchange/http-exchange.ts'
import { UpgradeExchange } from '../exchange/upgrade-exchange.ts'
import type { PortGuard } from '../limits/port-guard.ts'
import type { AttemptsOptions, AttemptsShared, Route } from '../routing/attempts.ts'
import type { AccessControl, Decision } from '../access/access-control.ts'
import type { Client } from '../access/client-address.ts'
import type { ConnectionKind, Endable, OpenConnections } from '../access/open-connections.ts'
import type { PortLookup, TcpPort } from '../access/tcp-port.ts'
import type { ClientLimits } from './client-limits.ts'
import type { RefusedRequests } from './refused-requests.ts'
import type { RequestRoutes } from './request-routes.ts'
import type { ProxyConfig } from './settings.ts'

export interface DispatchOptions {
  readonly shared: AttemptsShared
  readonly access: AccessControl
  readonly limits: ClientLimits
  readonly memory: Pick<HttpExchangeOptions, 'budget' | 'evicted'>
  readonly routes: RequestRoutes
  readonly refused: RefusedRequests
  readonly guard: PortGuard
  /** Decides which web pages may open TCP connections. */
  readonly origins: OriginCheck
  readonly slowBodies: SlowBodies
  readonly counters: ConnectionCounters
  /** Tracks upgraded, TCP and TLS connections, which graceful shutdown treats alike. */
  readonly connections: DisappearedClients<ClientConnection>
  readonly open: OpenConnections
  readonly edge: () => EdgeSettings
  /** Takes over a listener's tunnel request and its connection. */
  readonly dialled: (request: Http1Request) => void
  /** Serves a download of the Piko program. */
  readonly download: (asked: ClientRequest, target: string, client: Client) => void
  /** Returns the current settings. */
  readonly config: () => ProxyConfig
  /** Whether the node is draining, in which case each response closes its connection. */
  readonly isLeaving: () => boolean
}

const NEEDS_HTTP1: LocalReply = {
  status: 426,
  error: 'listeners connect with a WebSocket over HTTP/1.1',
  kind: 'request',
}

interface Exchange {
  start(route: Route): void
  reply(reply: LocalReply): void
}

/**
 * Dispatches every request and connection on the proxy port to the right kind of exchange:
 *
 *     request ─▶ edge ─────────▶┐                 ┌▶ HttpExchange
 *     upgrade ─▶ edge ─▶ body ─▶┼▶ AccessControl ─┼▶ UpgradeExchange
 *     ClientHello ─────────────▶┤                 └▶ ConnectionExchange: TCP, TLS
 *     TCP port ────────────────▶┘
 *
 * After the edge has parsed a request, per-client limits may delay it (ClientLimits). The edge
 * sends its rejections immediately. All later rejections are sent and counted by the exchange.
 */
export class Dispatch {
  private readonly options: DispatchOptions

  constructor(options: DispatchOptions) {
    this.options = options
  }

  request(asked: ClientRequest): void {
    const request = readEdgeRequest(asked.head, this.options.edge())
    if ('error' in request) return this.refuse(asked, { ...request, kind: 'request' })
    if (isDial(request, this.options.edge())) {
      if (asked instanceof Http1Request) return this.options.dialled(asked)
      return this.refuse(asked, NEEDS_HTTP1)
    }
    if (isDownload(request, this.options.edge())) return this.download(asked, request)
    const refusal = refusalOf(request, asked.expectation)
    if (refusal !== undefined) return this.refuse(asked, refusal)
    this.decide(asked, request, (client, decision) => this.carryRequest(asked, client, decision))
  }

  /**
   * Handles an HTTP/1.1 upgrade request. If the upgrade cannot be honoured, it is handled as an
   * ordinary request.
   */
  upgrade(asked: Http1Request): void {
    const request = readEdgeRequest(asked.head, this.options.edge())
    const ordinary = (): void => this.request(asked)
    if ('error' in request || loopRefusal(request.fields) !== undefined) return ordinary()
    const edge = this.options.edge()
    if (isDial(request, edge) || isDownload(request, edge)) return ordinary()
    const upgrade = wantsUpgrade(request.fields)
    if (upgrade === undefined || isPlainWithBody(request, asked)) return ordinary()
    const read = (body: Uint8Array): void =>
      this.decide(asked, request, (client, decision) => {
        if (request.isTcp) this.carryTcp(asked, client, decision)
        else this.carryUpgrade(asked, client, decision, { upgrade, body })
      })
    if (request.body === 'none') return read(new Uint8Array(0))
    void new UpgradeBody(asked, {
      framing: request.body,
      timeoutMs: this.options.config().http.readTimeoutMs,
      read,
      tooLarge: ordinary,
      refused: (reply) => this.refuse(asked, reply),
    })
  }

  /**
   * Handles a TLS connection whose ClientHello is buffered in the socket. If its host is not a TLS
   * passthrough endpoint, it is rejected with `fallbackReply`. If that is undefined, returns false
   * and leaves the socket untouched.
   */
  tls(socket: Socket, request: EdgeRequest, otherwise: LocalReply | undefined): boolean {
    const client = this.options.routes.clientOf(socket, request.fields)
    const decision =
      this.options.access.decideTls(request, client) ?? (otherwise && { request, reply: otherwise })
    if (decision === undefined) return false
    socket.allowHalfOpen = true
    this.carryBare(client, decision, 'tls')
    return true
  }

  /** Handles a connection to a TCP port. The client may not have sent anything yet. */
  port(socket: Socket, port: TcpPort, current: PortLookup): void {
    const { routes, access } = this.options
    const request = portRequest(port)
    const peer = routes.clientOf(socket, request.fields)
    // On a TCP port, only a PROXY protocol header can identify the client behind a proxy.
    const client = { ...peer, isDoubtful: peer.isProxy && !hasProxiedPeer(socket) }
    this.carryBare(client, access.decidePort(request, client, port, current), 'tcp')
    socket.resume()
  }

  private download(asked: ClientRequest, { fields, target }: EdgeRequest): void {
    const { routes, guard, download } = this.options
    const client = routes.clientOf(asked.socket, fields)
    const banned = guard.banRefusal(client)
    if (banned === undefined) download(asked, target, client)
    else this.refuse(asked, banned)
  }

  private refuse(asked: ClientRequest, reply: LocalReply): void {
    this.options.refused.request(asked.head, asked.socket, reply)
    asked.replyAndClose(reply)
  }

  private decide(
    asked: ClientRequest,
    request: EdgeRequest,
    carry: (client: Client, decision: Decision) => void,
  ): void {
    const { routes, access, limits, guard } = this.options
    const client = routes.clientOf(asked.socket, request.fields)
    const banned = guard.banRefusal(client)
    if (banned !== undefined) return carry(client, { request, reply: banned })
    const goOn = (decided: Decision): void => {
      const { reply } = decided
      if (reply !== undefined && guard.cutsOff(client.socket, reply, client.namedAddress)) return
      carry(client, decided)
    }
    const decision = limits.admit(client.namedAddress, request, () =>
      access.decide(request, client),
    )
    if (decision instanceof Promise) void onceDecided(asked, decision, goOn)
    else goOn(decision)
  }

  private carryRequest(asked: ClientRequest, client: Client, decision: Decision): void {
    const { http } = this.options.config()
    const { upgrade } = asked.head
    const kind = upgrade === undefined ? 'request' : 'websocket'
    const attempts = this.attemptsOf(client, decision, kind, (): Endable => exchange)
    const exchange = new HttpExchange(asked, attempts, {
      isUpgrade: upgrade !== undefined,
      headBytesMax: http.maxHeaderBytes,
      slowBodies: this.options.slowBodies,
      budget: this.options.memory.budget,
      evicted: this.options.memory.evicted,
    })
    asked.begin(exchange)
    this.start(exchange, client, decision, upgrade)
  }

  private carryUpgrade(
    asked: Http1Request,
    client: Client,
    decision: Decision,
    { upgrade, body }: { upgrade: string; body: Uint8Array },
  ): void {
    const { connections, config, isLeaving } = this.options
    const attempts = this.attemptsOf(client, decision, 'websocket', (): Endable => exchange)
    const exchange = new UpgradeExchange(client.socket, attempts, {
      upgrade,
      body,
      early: asked.detach(),
      headBytesMax: config().http.maxHeaderBytes,
      connections,
      declined: () => void (asked.isUpgradeDeclined = true),
      mayKeep: () => !isLeaving() && asked.keepsConnection,
      kept: (early) => asked.reattach(early),
    })
    asked.begin(exchange)
    this.start(exchange, client, decision, upgrade)
  }

  private carryTcp(asked: Http1Request, client: Client, decision: Decision): void {
    const { origins, guard, counters, connections, routes } = this.options
    const { socket } = client
    const request = nodeHead(asked)
    const attempts = this.attemptsOf(client, decision, 'tcp', (): Endable => exchange)
    const exchange = new ConnectionExchange(socket, attempts, {
      early: asked.detach(),
      counters,
      connections,
      webSocket: {
        halfCloses: request.headers[HALF_CLOSE_FIELD] === 'true',
        accept: (head, halfCloses, opened) => {
          const target = fieldValue(decision.request.fields, TARGET_FIELD)
          const fields = {
            ...(halfCloses && { [HALF_CLOSE_FIELD]: 'true' }),
            ...(target !== undefined && { [TARGET_FIELD]: target }),
          }
          acceptWebSocket(request, { socket, head, fields, share: guard.shareOf(socket) }, opened)
        },
        flooded: () => guard.flooded(client.namedAddress),
      },
    })
    asked.begin(exchange)
    const foreign = origins.refusal(request)
    if (foreign !== undefined) {
      return exchange.reply({ status: 403, error: foreign, kind: 'request' })
    }
    if (decision.reply !== undefined) return exchange.reply(decision.reply)
    const wanted = handshakeRefusal(request) ?? askedTarget(decision.request, client.namedAddress)
    if (wanted !== undefined && 'error' in wanted) return exchange.reply(wanted)
    const targetHeader = wanted && encodeTargetHeader(wanted)
    exchange.start({ ...routes.of(client, decision, undefined), targetHeader })
  }

  private carryBare(client: Client, decision: Decision, kind: 'tcp' | 'tls'): void {
    const { counters, connections } = this.options
    const { socket } = client
    const attempts = this.attemptsOf(client, decision, kind, (): Endable => exchange)
    const exchange = new ConnectionExchange(socket, attempts, {
      early: (socket.read() as Buffer | null) ?? Buffer.alloc(0),
      counters,
      connections,
    })
    socket.once('close', () => exchange.clientDone())
    this.start(exchange, client, decision)
  }

  /**
   * Builds the options for Attempts, and tracks an admitted request as open until its client is
   * done. The caller must create the exchange in the same event-loop iteration.
   */
  private attemptsOf(
    { namedAddress: clientAddress }: Client,
    decision: Decision,
    kind: ConnectionKind,
    exchange: () => Endable,
  ): AttemptsOptions {
    const { shared, open, config } = this.options
    const { request, routeKey } = decision
    const usualMs = config().timeoutMs
    const isStream = kind === 'request' || request.protocol === 'HTTP/2.0'
    const timeoutMs = isStream ? nodeTimeoutMs(usualMs, request.fields) : usualMs
    if (decision.reply !== undefined) {
      return { shared, request, routeKey, clientAddress, timeoutMs, release: undefined }
    }
    const connection = open.add(decision.check, kind, exchange)
    const release = (): void => {
      open.remove(connection)
      decision.release()
    }
    return { shared, request, routeKey, clientAddress, timeoutMs, release }
  }

  private start(exchange: Exchange, client: Client, decision: Decision, upgrade?: string): void {
    if (decision.reply !== undefined) exchange.reply(decision.reply)
    else exchange.start(this.options.routes.of(client, decision, upgrade))
  }
}

/**
 * Builds the synthetic request that represents a TCP port connection in access control, metrics and
 * logs.
 */
function portRequest({ endpointId }: TcpPort): EdgeRequest {
  const place = { host: '', endpointId, isNamedByHost: false, target: '' }
  return { ...place, protocol: 'TCP', method: 'TCP', isTcp: true, body: 'none', fields: [] }
}

/**
 * Calls `onDecision` once the decision is made, unless the request has ended by then because the
 * connection closed or the rest of the request was malformed.
 */
async function onceDecided(
  asked: ClientRequest,
  decision: Promise<Decision>,
  goOn: (decided: Decision) => void,
): Promise<void> {
  let isOver = false
  asked.begin({
    clientDone: () => {
      isOver = true
    },
    reply: (reply) => {
      isOver = true
      asked.replyAndClose(reply)
    },
  })
  const decided = await decision
  if (isOver) decided.release?.()
  else goOn(decided)
}

/**
 * Parses and authorizes the target that an admitted TCP connection requests. Returns undefined if
 * it requests none. The node does not resolve names, so the token must list the target exactly as
 * requested.
 */
function askedTarget(
  request: EdgeRequest,
  clientAddress: string,
): TargetHeader | LocalReply | undefined {
  const { fields, grant } = request
  const written = fieldValue(fields, TARGET_FIELD)
  if (written === undefined) return undefined
  const target = parseTarget(written)
  if (target === undefined) return badRequest(`invalid target: use ${TARGET_FORMS}`)
  if (grant?.targets !== undefined && !new AllowList(grant.targets).lists(target)) {
    return requestError(403, `the token does not permit the target ${formatHostPort(target)}`)
  }
  const subject = callerName(request)
  return {
    target,
    caller: subject === undefined ? clientAddress : `${clientAddress} as ${subject}`,
  }
}
