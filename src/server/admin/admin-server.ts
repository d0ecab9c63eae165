import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { AdminGate } from '../../auth/admin-gate.ts'
import { findCredentials } from '../../auth/credentials.ts'
import { DENIALS, type RefusalReason } from '../../auth/denial.ts'
import { requestViolation } from '../../http/request-rules.ts'
import type { Logger } from '../../log/logger.ts'
import type { Metrics } from '../../metrics/metrics.ts'
import type { PortSecurity } from '../../net/edge/socket-server.ts'
import {
  ERROR_RESPONSES,
  sendErrorResponse,
  type ErrorResponse,
} from '../../net/http/error-response.ts'
import type { ClientTls } from '../../net/tls/client-tls.ts'
import { ServerConnections, type ServerConnection } from '../../net/edge/server-connection.ts'
import { createPortServer } from '../../net/edge/http-server.ts'
import { parserErrorResponse } from '../../net/edge/parser-error.ts'
import { closeServer, listen } from '../../net/socket/listen.ts'
import { peerAddress } from '../../net/socket/peer-address.ts'
import type { HostPort } from '../../std/host-port.ts'
import { AdminForwarder } from './admin-forward.ts'
import { Api } from './api/api.ts'
import type { BoundOperation } from './api/operation.ts'
import { DashboardPages } from './dashboard-pages.ts'
import { statusPage } from './status-routes.ts'
import { statusJson, type StatusSource } from './status-source.ts'
import { wrongPortResponse } from '../../net/http/port-routes.ts'

export interface AdminServerOptions {
  readonly status: StatusSource
  readonly operations: readonly BoundOperation[]
  readonly metrics: Metrics
  readonly logger: Logger
  /** The port speaks TLS. */
  readonly security?: PortSecurity | undefined
  /** For admin ports of other nodes that speak TLS. */
  readonly forwardTls: () => ClientTls
  readonly gate: AdminGate
  /** Whether a Host field has a name of this port. */
  readonly isOwnHost: (host: string) => boolean
  /** Whether the port is bound to a loopback address. */
  readonly isLoopbackPort: boolean
  /** Whether /metrics needs no token. */
  readonly openMetrics: boolean
  /** Undefined where the port has no dashboard. */
  readonly dashboard: DashboardPages | undefined
  /** Applies the limits of the port to its connections. */
  readonly guard: Guard
}

interface Guard {
  /** Closes the connection if its address has sent too many bad tokens; whether it did. */
  cutsOff(socket: Socket, errorResponse: object): boolean
  attach(server: Server, silenceMs: () => number): void
  close(): void
}

/** The response of a route: a status, and a body if there is one. */
interface Reply {
  readonly status: number
  readonly contentType?: string
  readonly body?: string
}

const OK: Reply = { status: 200 }
const NOT_FOUND: Reply = { status: 404 }
const NOT_ALLOWED: Reply = { status: 405 }
const NOT_READY: Reply = { status: 503 }
/** Fields of a request. */
const FIELDS_MAX = 1_000
/** How long a request may take to arrive. */
const REQUEST_MS = 10_000

/** Characters of a refused name that the response repeats. */
const HOST_SHOWN_MAX = 100

/** Completes a path to a URL that can be parsed. */
const BASE = 'http://admin'
const JSON_TYPE = { contentType: 'application/json; charset=utf-8' }

/** The admin port: health, readiness, metrics, status, the API and the dashboard. */
export class AdminServer {
  private readonly status: StatusSource
  private readonly metrics: Metrics
  private readonly api: Api
  private readonly dashboard: DashboardPages | undefined
  private readonly forwarder: AdminForwarder
  private readonly http: Server
  private readonly guard: Guard
  private readonly gate: AdminGate
  private readonly isOwnHost: (host: string) => boolean
  /** Paths that need no token. */
  private readonly openPaths: ReadonlySet<string>
  private state: 'starting' | 'ready' | 'draining' = 'starting'

  constructor(options: AdminServerOptions) {
    const { status, metrics, gate, openMetrics, logger, security, forwardTls, guard } = options
    this.status = status
    this.metrics = metrics
    this.gate = gate
    this.guard = guard
    this.isOwnHost = options.isOwnHost
    this.openPaths = new Set(['/health', '/ready', ...(openMetrics ? ['/metrics'] : [])])
    this.api = new Api({
      operations: options.operations,
      rules: { isOpen: gate.isOpen, isLoopbackPort: options.isLoopbackPort },
      logger,
    })
    this.dashboard = options.dashboard
    this.forwarder = new AdminForwarder(logger, forwardTls)
    this.http = this.createHttpServer(security)
    guard.attach(this.http, () => this.http.headersTimeout)
    metrics.gauge('piko_node_ready', 'Whether the node takes requests: 1, else 0.', () =>
      Number(this.state === 'ready'),
    )
    metrics.gauge('piko_node_draining', 'Whether the node is stopping: 1, else 0.', () =>
      Number(this.state === 'draining'),
    )
  }

  async listen(address: HostPort): Promise<HostPort> {
    return listen(this.http, address, 'admin')
  }

  /** The node takes requests: load balancers may send some. */
  ready(): void {
    this.state = 'ready'
  }

  /** The node stops: load balancers look elsewhere. */
  draining(): void {
    this.state = 'draining'
  }

  async close(): Promise<void> {
    const closed = closeServer(this.http)
    this.http.closeAllConnections()
    this.guard.close()
    await closed
  }

  private createHttpServer(security: PortSecurity | undefined): Server {
    return createPortServer({
      limits: { headMs: REQUEST_MS, requestMs: REQUEST_MS, fieldsMax: FIELDS_MAX },
      connections: new ServerConnections(),
      security,
      handler: {
        request: (connection, request, response, expectation) => {
          if (expectation === 'unknown')
            connection.refuse(response, ERROR_RESPONSES.unknownExpectation)
          else this.begin(connection, request, response)
        },
        malformed: parserErrorResponse,
      },
    })
  }

  private begin(
    connection: ServerConnection,
    request: IncomingMessage,
    response: ServerResponse,
  ): void {
    const { rawHeaders, httpVersionMinor } = request
    const violation = requestViolation(rawHeaders, httpVersionMinor, FIELDS_MAX)
    if (violation !== undefined) {
      return connection.refuse(response, { ...violation, kind: 'request' })
    }
    if (!response.shouldKeepAlive) connection.last()
    connection.begin(request, {
      clientDone: () => {},
      // The response itself stays open, since the page that is being created still writes to it.
      refuse: (errorResponse) => {
        if (response.headersSent) response.destroy()
        else connection.refuseBare(errorResponse)
      },
    })
    response.once('close', () => connection.done())
    void this.handle(request, response)
  }

  private async handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { url: target = '/' } = request
    if (!URL.canParse(target, BASE)) return this.send(request, response, NOT_FOUND)
    const url = new URL(target, BASE)
    const wrongPort = wrongPortResponse('admin', url.pathname)
    if (wrongPort !== undefined) return sendErrorResponse(response, wrongPort)
    const nodeId = url.searchParams.get('forward')
    // A probe never asks for another node, so that a forwarded request needs a token.
    if (nodeId !== null || !this.openPaths.has(url.pathname)) {
      const host = this.foreignHost(request)
      if (host !== undefined) return sendErrorResponse(response, foreignHostResponse(host))
      if (this.dashboard !== undefined && DashboardPages.owns(request, url.pathname)) {
        return this.dashboard.respond(request, response, url.pathname)
      }
      const scope = isRead(request.method) ? 'read' : 'write'
      const credentials = findCredentials(request.rawHeaders, peerAddress(request.socket))
      const identity = await this.gate.admit(credentials, scope)
      if ('refused' in identity) return this.refuse(request, response, identity.refused)
      // Before `forward`: each node answers for the whole cluster.
      if (Api.owns(url.pathname)) {
        return this.api.handle({ request, response, url, identity })
      }
    }
    if (nodeId !== null) {
      url.searchParams.delete('forward')
      const port = this.status.cluster.adminPort(nodeId)
      const path = `${url.pathname}${url.search}`
      if (port !== undefined) return this.forwarder.forward(request, response, { ...port, path })
      return this.send(request, response, NOT_FOUND)
    }
    this.send(request, response, await this.reply(request, url))
  }

  private refuse(request: IncomingMessage, response: ServerResponse, reason: RefusalReason): void {
    const errorResponse = DENIALS[reason]
    if (this.guard.cutsOff(request.socket, errorResponse)) return
    sendErrorResponse(response, errorResponse)
  }

  /** The host of a request without keys, if it is not a name of this port. */
  private foreignHost({ headers: { host = '' } }: IncomingMessage): string | undefined {
    return !this.gate.isOpen || this.isOwnHost(host) ? undefined : host
  }

  private send(request: IncomingMessage, response: ServerResponse, reply: Reply): void {
    response.writeHead(reply.status, {
      ...(reply.contentType !== undefined && { 'content-type': reply.contentType }),
      'content-length': Buffer.byteLength(reply.body ?? ''),
    })
    response.end(request.method === 'HEAD' ? undefined : reply.body)
  }

  private async reply({ method, headers }: IncomingMessage, url: URL): Promise<Reply> {
    if (!isRead(method)) return NOT_ALLOWED
    switch (url.pathname) {
      case '/health':
        return OK
      case '/ready':
        return this.state === 'ready' ? OK : NOT_READY
      case '/metrics': {
        const { contentType, text } = await this.metrics.exposition(headers.accept)
        return { ...OK, contentType, body: text }
      }
      default: {
        const page = await statusPage(this.status, url)
        return page === undefined ? NOT_FOUND : { ...OK, ...JSON_TYPE, body: statusJson(page) }
      }
    }
  }
}

function foreignHostResponse(host: string): ErrorResponse {
  const error =
    `host ${JSON.stringify(host.slice(0, HOST_SHOWN_MAX))} is not a name of this port: ` +
    'list it in admin.hosts, or set admin.auth'
  return { status: 403, error, kind: 'request' }
}

function isRead(method: string | undefined): boolean {
  return method === 'GET' || method === 'HEAD'
}
