import type { Socket } from 'node:net'
import type { ConnectionCounters } from '../../metrics/connection-metrics.ts'
import type { OriginCheck } from '../../net/http/origin-check.ts'
import { peerAddress, proxyHeaderFor } from '../../net/socket/peer-address.ts'
import {
  handshakeRefusal,
  refuseHandshake,
  WebSocketAcceptor,
  type HandshakeRequest,
} from '../../websocket/accept.ts'
import { DisappearedClients, type ClientConnection } from '../../net/socket/disappeared-clients.ts'
import { HALF_CLOSE_FIELD } from '../../websocket/tcp-stream.ts'
import { writeUpgradeError, type UpstreamError } from '../tunnels/upstream-errors.ts'
import type { Http1Request } from '../../net/edge/http1-request.ts'
import type { Allowed, Decision } from './access-control.ts'
import type { AttemptsShared } from '../routing/attempts.ts'
import { TcpExchange } from '../exchange/tcp-exchange.ts'
import type { RequestRoutes } from './request-routes.ts'

export interface TcpRouteOptions {
  readonly shared: AttemptsShared
  readonly routes: Pick<RequestRoutes, 'choiceOf'>
  /** Decides which web pages may open connections. */
  readonly origins: OriginCheck
  readonly counters: ConnectionCounters
  /** A client at that address sent too many frames without bytes. */
  readonly flooded: (address: string) => void
}

/** A client's request for a TCP connection. */
export interface TcpRequest {
  readonly decision: Decision
  /** As trusted proxies in front name it. */
  readonly clientAddress: string
  /** How long the search for an upstream may take; 0 is no limit. */
  readonly timeoutMs: number
}

/** The same with its WebSocket handshake and the bytes behind that. */
interface AcceptedRequest extends TcpRequest {
  readonly request: HandshakeRequest
  readonly early: Buffer
}

/**
 * The proxy port's route for TCP connections: a WebSocket whose messages are the bytes. Each
 * connection is routed as a request is, and carried by a TcpExchange.
 */
export class TcpRoute {
  private readonly options: TcpRouteOptions
  /** Also gets the connections that were upgraded: a shutdown treats them alike. */
  readonly connections = new DisappearedClients<ClientConnection>()
  private readonly acceptor = new WebSocketAcceptor<HandshakeRequest>()
  private readonly halfCloseAcceptor = new WebSocketAcceptor<HandshakeRequest>(() => ({
    [HALF_CLOSE_FIELD]: 'true',
  }))

  constructor(options: TcpRouteOptions) {
    this.options = options
  }

  /** Resolves when `drained` does. Meanwhile connections without a client are closed. */
  async drain(drained: Promise<void>): Promise<void> {
    this.connections.start()
    await drained
    this.connections.stop()
  }

  carry(client: Http1Request, asked: TcpRequest): void {
    const { decision } = asked
    const { socket } = client
    const request = client.nodeHead()
    const early = client.detach()
    const foreign = this.options.origins.refusal(request)
    if (foreign !== undefined) return this.refuse(socket, asked, { status: 403, error: foreign })
    const { errorResponse } = decision
    if (errorResponse !== undefined) return this.refuse(socket, asked, errorResponse)
    const refusal = handshakeRefusal(request)
    if (refusal === undefined) return this.route(client, { ...asked, request, early }, decision)
    decision.release()
    this.accountRefused(asked, refusal)
    refuseHandshake(socket, refusal)
  }

  private refuse(socket: Socket, asked: TcpRequest, error: UpstreamError): void {
    asked.decision.release?.()
    this.accountRefused(asked, error)
    writeUpgradeError(socket, error)
  }

  private route(
    client: Http1Request,
    { request, early, timeoutMs, clientAddress }: AcceptedRequest,
    { request: edgeRequest, routeKey, release, rate }: Allowed,
  ): void {
    const { socket } = client
    const { shared, routes, counters, flooded } = this.options
    const peer = peerAddress(socket)
    const exchange = new TcpExchange(socket, {
      shared,
      request: edgeRequest,
      routeKey,
      clientAddress,
      timeoutMs,
      release,
      early,
      halfCloses: request.headers[HALF_CLOSE_FIELD] === 'true',
      accept: ({ early: head, halfCloses }, opened) => {
        const acceptor = halfCloses ? this.halfCloseAcceptor : this.acceptor
        acceptor.accept(request, { socket, head }, opened)
      },
      connected: (connected) => {
        counters.opened(connected)
        this.connections.add(connected)
      },
      flooded: () => flooded(peer),
      closed: (closed) => {
        counters.closed(closed)
        this.connections.remove(closed)
      },
    })
    client.begin(exchange)
    exchange.start({
      routeKey,
      clientAddress: peer,
      kind: 'connection',
      proxyHeader: proxyHeaderFor(socket),
      triedNodes: new Set(),
      healthyOnly: false,
      pinning: undefined,
      choice: routes.choiceOf(socket, routeKey, edgeRequest.fields),
      head: '',
      rate,
    })
  }

  private accountRefused(asked: TcpRequest, { status, error }: UpstreamError): void {
    const { decision, clientAddress } = asked
    const { telemetry } = this.options.shared
    telemetry.finished(telemetry.started(), {
      request: decision.request,
      routeKey: decision.routeKey,
      clientAddress,
      status,
      responseFields: [],
      requestBytes: 0,
      responseBytes: 0,
      attempts: 0,
      reason: error,
      cause: 'refused',
    })
  }
}
