import type { Server, Socket } from 'node:net'
import { type ClientHello, ClientHelloReader } from '../../first-bytes/client-hello.ts'
import type { ConnectionCounters } from '../../metrics/connection-metrics.ts'
import type { ErrorResponse } from '../../net/http/error-response.ts'
import { addFirstStep, readFirstBytes } from '../../net/socket/first-bytes.ts'
import { peerAddress, proxyHeaderFor } from '../../net/socket/peer-address.ts'
import type { ClientConnection, DisappearedClients } from '../../net/socket/disappeared-clients.ts'
import { type EdgeRequest, endpointOfHost } from '../edge/edge-request.ts'
import { TlsExchange } from '../exchange/tls-exchange.ts'
import type { AttemptsShared } from '../routing/attempts.ts'
import type { AccessControl, Decision } from './access-control.ts'
import type { RequestRoutes } from './request-routes.ts'

export interface TlsPassthroughOptions {
  readonly shared: AttemptsShared
  readonly access: Pick<AccessControl, 'decideTls' | 'hasTlsEndpoints'>
  readonly routes: Pick<RequestRoutes, 'choiceOf'>
  /** Whether the port speaks TLS itself; otherwise it speaks HTTP in clear text. */
  readonly hasCertificate: boolean
  readonly counters: ConnectionCounters
  /** The TCP connections of the port, for its shutdown. */
  readonly connections: DisappearedClients<ClientConnection>
  /** How long a ClientHello may take. */
  readonly helloMs: () => number
  /** How long the search for an upstream may take; 0 is no limit. */
  readonly timeoutMs: () => number
}

/** The name is unknown, and this port has no certificate for it. */
const UNKNOWN_NAME: ErrorResponse = {
  status: 421,
  error: 'no endpoint with a certificate of its own has this name',
  kind: 'request',
}

/**
 * Carries TLS connections to endpoints whose services have the certificate (`piko agent tls`). The
 * ClientHello names the endpoint; all others go on to the server of the port, with every byte.
 *
 *     connection ─▶ ClientHello ─┬─ shop.example.com ───▶ TlsExchange ─▶ the service
 *                        │       └─ another name, none ─▶ TLS of this port, or an alert without it
 *                        └─ something else ─────────────▶ the server of this port
 */
export class TlsPassthrough {
  private readonly options: TlsPassthroughOptions
  /** All that are open; some of those that were slow with their ClientHello went to the server. */
  private readonly sockets = new Set<Socket>()
  /** Connections that pass through, and those that wait for an upstream. */
  connectionCount = 0

  constructor(options: TlsPassthroughOptions) {
    this.options = options
  }

  attach(server: Server): void {
    addFirstStep(server, (socket, next) => this.accept(socket, next))
  }

  /** Closes all connections at once. */
  destroy(): void {
    for (const socket of this.sockets) socket.destroy()
  }

  private accept(socket: Socket, next: () => void): void {
    const { access, hasCertificate, helloMs } = this.options
    if (hasCertificate && !access.hasTlsEndpoints) return next()
    const reader = new ClientHelloReader()
    let hello: ClientHello
    let isDecided = false
    readFirstBytes(socket, {
      timeoutMs: helloMs(),
      take: (chunk) => {
        hello = reader.read(chunk)
        return hello !== undefined
      },
      done: () => {
        isDecided = true
        const decision = hello?.kind === 'hello' ? this.decide(hello.serverName) : undefined
        if (decision === undefined) next()
        else this.carry(socket, decision)
      },
    })
    if (!isDecided) this.watch(socket)
  }

  private watch(socket: Socket): void {
    if (this.sockets.has(socket)) return
    this.sockets.add(socket)
    socket.once('close', () => this.sockets.delete(socket))
  }

  /** Undefined: the TLS of this port serves the connection. */
  private decide(host = ''): Decision | undefined {
    const { access, hasCertificate } = this.options
    const request = tlsRequest(host)
    const decision = access.decideTls(request)
    if (decision !== undefined || hasCertificate) return decision
    return { request, errorResponse: UNKNOWN_NAME }
  }

  private carry(socket: Socket, decision: Decision): void {
    const { shared, routes, counters, connections, timeoutMs } = this.options
    const clientAddress = peerAddress(socket)
    socket.allowHalfOpen = true
    this.watch(socket)
    this.connectionCount += 1
    let isOpen = false
    const exchange = new TlsExchange(socket, {
      shared,
      request: decision.request,
      clientAddress,
      timeoutMs: timeoutMs(),
      routeKey: decision.routeKey,
      release: decision.release,
      early: socket.read() as Buffer,
      connected: (connected) => {
        isOpen = true
        counters.opened(connected)
        connections.add(connected)
      },
      closed: (closed) => {
        this.connectionCount -= 1
        if (!isOpen) return
        counters.closed(closed)
        connections.remove(closed)
      },
    })
    if (decision.errorResponse !== undefined) return exchange.refuse(decision.errorResponse)
    exchange.start({
      routeKey: decision.routeKey,
      clientAddress,
      kind: 'connection',
      proxyHeader: proxyHeaderFor(socket),
      triedNodes: new Set(),
      healthyOnly: false,
      pinning: undefined,
      choice: routes.choiceOf(socket, decision.routeKey, []),
      head: '',
      rate: decision.rate,
    })
  }
}

/** A TLS connection, as access control, metrics and logs see it. */
function tlsRequest(host: string): EdgeRequest {
  const protocol = 'TLS'
  const place = { host, endpointId: endpointOfHost(host), isNamedByHost: true, target: '' }
  return { ...place, protocol, method: protocol, isTcp: true, body: 'none', fields: [] }
}
