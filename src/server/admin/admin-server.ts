import type { Server, Socket } from 'node:net'
import { FOR_NODE_FIELD, TOKEN_FIELD } from '../../protocol/header-fields.ts'
import type { AdminGate } from '../../auth/admin-gate.ts'
import { findCredentials } from '../../auth/credentials.ts'
import { DENIALS } from '../../auth/denial.ts'
import type { Identity } from '../../auth/port-gate.ts'
import { fieldValue } from '../../http/fields.ts'
import type { Logger } from '../../log/logger.ts'
import { probeReply } from '../../metrics/metrics-server.ts'
import type { Metrics } from '../../metrics/metrics.ts'
import type { LocalRequest, Reply } from '../../net/edge/local-request.ts'
import { LocalServer, type ConnectionGuard } from '../../net/edge/local-server.ts'
import type { PortSecurity } from '../../net/edge/socket-server.ts'
import { jsonReply, localReply, requestError, ERROR_REPLIES } from '../../net/http/local-reply.ts'
import { wrongPortResponse } from '../../net/http/port-routes.ts'
import { PAGES_PATH, TO_PAGES, type StaticPages } from '../../net/http/static-pages.ts'
import type { Introduction } from '../../net/limits/connection-limits.ts'
import { sendRequest } from '../../net/outbound/http-request.ts'
import { peerAddress } from '../../net/socket/peer-address.ts'
import type { ClientTls } from '../../net/tls/client-tls.ts'
import { explainTlsFailure } from '../../net/tls/explain-failure.ts'
import { describeError } from '../../std/errors.ts'
import type { HostPort } from '../../std/host-port.ts'
import { SIGN_IN_PATH, type AdminLogin, type SignInDocument } from './admin-login.ts'
import { Api } from './api/api.ts'
import type { BoundOperation } from './api/operation.ts'
import { balancerHeaders, type Balancers } from './balancer-headers.ts'
import { statusJson, statusPage, type StatusSource } from './status-source.ts'

export interface AdminServerOptions {
  readonly nodeId: string
  readonly status: StatusSource
  readonly operations: readonly BoundOperation[]
  readonly metrics: Metrics
  readonly logger: Logger
  /** Set if the port serves TLS. */
  readonly security?: PortSecurity | undefined
  /** Client TLS settings for forwarding to other nodes' admin ports. */
  readonly forwardTls: () => ClientTls
  readonly gate: AdminGate
  /** If set, the port always requires authentication, even if the gate has no keys. */
  readonly login?: AdminLogin | undefined
  /** Returns whether a Host header value is an allowed host name for this port. */
  readonly isOwnHost: (host: string) => boolean
  /** Whether the port is bound to a loopback address. */
  readonly isLoopbackPort: boolean
  /** Whether the node receives no gossip although its peers are alive, which makes it not ready. */
  readonly isIsolated: () => boolean
  /** Whether /metrics is served without a token. */
  readonly openMetrics: boolean
  /** The dashboard's static files, or undefined if the dashboard is disabled. */
  readonly dashboard: StaticPages | undefined
  /** Enforces the port's connection limits. */
  readonly guard: Guard
  /** Returns the proxy port's current load balancer settings. */
  readonly balancers: () => Balancers
}

interface Guard extends ConnectionGuard {
  attach(server: Server, silenceMs: () => number, introduce?: Introduction): void
  /**
   * Closes the connection if its client IP has sent too many bad tokens. Returns true if it did.
   */
  cutsOff(socket: Socket, reply: object): boolean
}

const NOT_FOUND = localReply(404)
const NOT_ALLOWED = localReply(405)
const MISDIRECTED = requestError(421, 'the request is for another node')
const LOGIN_REQUIRED = requestError(401, 'login required; tokens need admin.auth')

/** Timeout for reading the request head, and separately the body. */
const REQUEST_MS = 10_000

/** Maximum number of characters of a rejected host name to echo in the response. */
const HOST_SHOWN_MAX = 100

/** Placeholder base for parsing a request path as a URL. */
const BASE = 'http://admin'

/**
 * The admin port's HTTP server. Serves health and readiness probes, metrics, status pages, the API
 * and the dashboard.
 *
 *     request ─▶ host check ─▶ dashboard ─▶ session or token ─▶ API ─▶ ?forward ─▶ probes, status
 *        └─ /health, /ready, and /metrics if admin.open_metrics is set ───────────▶┘
 */
export class AdminServer {
  private readonly options: AdminServerOptions
  private readonly api: Api
  private readonly server: LocalServer
  /** Paths served without authentication. */
  private readonly openPaths: ReadonlySet<string>
  private state: 'starting' | 'ready' | 'draining' = 'starting'

  constructor(options: AdminServerOptions) {
    const { operations, metrics, isLoopbackPort, logger, security, guard } = options
    this.options = options
    this.openPaths = new Set(['/health', '/ready', ...(options.openMetrics ? ['/metrics'] : [])])
    this.api = new Api({ operations, rules: { isOpen: this.isOpen, isLoopbackPort }, logger })
    this.server = new LocalServer({
      name: 'admin',
      timeoutMs: REQUEST_MS,
      security,
      guard: {
        attach: (server, silenceMs) =>
          guard.attach(server, silenceMs, balancerHeaders(options.balancers, REQUEST_MS)),
        shareOf: guard.shareOf,
        close: () => guard.close(),
      },
      handler: { respond: async (request) => this.respond(request) },
    })
    metrics.gauge('piko_node_ready', '1 if the node is ready to accept requests, otherwise 0.', () =>
      Number(this.isReady),
    )
    metrics.gauge('piko_node_draining', '1 if the node is draining, otherwise 0.', () =>
      Number(this.state === 'draining'),
    )
  }

  async listen(address: HostPort): Promise<HostPort> {
    return this.server.listen(address)
  }

  /** Marks the node as ready, so that load balancers start sending it requests. */
  ready(): void {
    this.state = 'ready'
  }

  /** Marks the node as draining, so that load balancers stop sending it requests. */
  draining(): void {
    this.state = 'draining'
  }

  async close(): Promise<void> {
    await this.server.close()
  }

  private get isOpen(): boolean {
    return this.options.gate.isOpen && this.options.login === undefined
  }

  private get isReady(): boolean {
    return this.state === 'ready' && !this.options.isIsolated()
  }

  private async respond(request: LocalRequest): Promise<Reply | undefined> {
    const { gate, login, guard, isOwnHost } = this.options
    if (!URL.canParse(request.url, BASE)) return NOT_FOUND
    const url = new URL(request.url, BASE)
    const wrongPort = wrongPortResponse('admin', url.pathname)
    if (wrongPort !== undefined) return wrongPort
    if (isForOther(request, this.options.nodeId)) return MISDIRECTED
    // Probes never use `?forward`, so a forwarded request always requires authentication.
    const isProbe = !url.searchParams.has('forward') && this.openPaths.has(url.pathname)
    if (isProbe) return this.page(request, url)
    const { host = '' } = request.headers
    if (this.isOpen && !isOwnHost(host)) return foreignHostResponse(host)
    const file = login?.ownPath(request, url) ?? this.dashboardFile(request, url.pathname)
    if (file !== undefined) return file
    const scope = isRead(request) ? 'read' : 'write'
    const user = login?.admit(request, scope)
    if (user !== undefined) {
      if ('error' in user) return user
      const reply = endedWhen(user.hasEnded, await this.serve(request, url, user.identity))
      return { ...reply, fields: { ...reply.fields, ...user.responseFields } } as Reply
    }
    if (login !== undefined && gate.isOpen) return LOGIN_REQUIRED
    const credentials = findCredentials(request.rawHeaders, peerAddress(request.socket))
    const identity = await gate.admit(credentials, scope)
    if ('refused' in identity) {
      const denial = DENIALS[identity.refused]
      return guard.cutsOff(request.socket, denial) ? undefined : denial
    }
    return endedWhen(() => gate.isRevoked(identity), await this.serve(request, url, identity))
  }

  private async serve(request: LocalRequest, url: URL, identity: Identity): Promise<Reply> {
    const nodeId = url.searchParams.get('forward')
    // The API ignores `?forward`, because every node answers for the whole cluster.
    if (Api.owns(url.pathname)) return this.api.handle({ request, url, identity })
    return nodeId === null ? this.page(request, url) : this.forward(request, url, nodeId)
  }

  /**
   * Serves the dashboard's static files. They are identical on every node and need no token, since
   * the page loads its data from the API with a token that the operator enters. `/` redirects to
   * the dashboard for browsers only.
   */
  private dashboardFile(request: LocalRequest, path: string): Reply | undefined {
    const { dashboard } = this.options
    if (dashboard === undefined) return undefined
    if (path === SIGN_IN_PATH) return jsonReply(this.signIn(request))
    if (path.startsWith(PAGES_PATH))
      return dashboard.respond(request, path.slice(PAGES_PATH.length))
    const isBrowser = request.headers.accept?.includes('text/html') === true
    return path === '/ui' || (path === '/' && isBrowser) ? TO_PAGES : undefined
  }

  private signIn(request: LocalRequest): SignInDocument {
    const { gate, login } = this.options
    return { takes_tokens: !gate.isOpen, login: login?.describe(request) }
  }

  private async forward(request: LocalRequest, url: URL, nodeId: string): Promise<Reply> {
    const { status, forwardTls, logger } = this.options
    const port = status.cluster.adminPort(nodeId)
    if (port === undefined) return NOT_FOUND
    // Strip the parameter so that the target node answers directly and requests cannot loop.
    url.searchParams.delete('forward')
    const tls = port.tls ? forwardTls() : undefined
    const path = `${url.pathname}${url.search}`
    return forwardToNode(request, { nodeId, address: port.address, tls, path }, logger)
  }

  private async page(request: LocalRequest, url: URL): Promise<Reply> {
    const { metrics, status } = this.options
    if (!isRead(request)) return NOT_ALLOWED
    const { isReady } = this
    const probe = await probeReply(request, url.pathname, { metrics, isReady })
    if (probe !== undefined) return probe
    const page = await statusPage(status, url)
    if (page === undefined) return NOT_FOUND
    return localReply(200, { 'content-type': 'application/json; charset=utf-8' }, statusJson(page))
  }
}

/** How often to check whether the client of a streaming response has lost access. */
const REVIEW_MS = 1_000

/**
 * Closes a streaming response once `hasEnded` returns true. Event and request streams can stay open
 * for days and must not outlive the client's access.
 */
function endedWhen(hasEnded: () => boolean, reply: Reply): Reply {
  if (!('stream' in reply) || reply.stream.destroyed) return reply
  const { stream } = reply
  const timer = setInterval(() => hasEnded() && stream.destroy(), REVIEW_MS).unref()
  stream.once('close', () => clearInterval(timer))
  return reply
}

function foreignHostResponse(host: string): Reply {
  const error =
    `host ${JSON.stringify(host.slice(0, HOST_SHOWN_MAX))} is not a name of this port: ` +
    'list it in admin.hosts, or set admin.auth'
  return requestError(403, error)
}

/**
 * Returns whether a forwarded request was meant for a different node. An advertised address can
 * point to the wrong node: a loopback address, for example, points back to the sender.
 */
function isForOther({ rawHeaders }: LocalRequest, nodeId: string): boolean {
  const wanted = fieldValue(rawHeaders, FOR_NODE_FIELD)
  return wanted !== undefined && wanted !== encodeURIComponent(nodeId)
}

function isRead({ method }: LocalRequest): boolean {
  return method === 'GET' || method === 'HEAD'
}

/** Timeout for the target node's response head, and idle timeout for its body. */
const TIMEOUT_MS = 15_000

/** Credentials are forwarded because the target node also verifies the token or session. */
const REQUEST_FIELDS = ['authorization', TOKEN_FIELD, 'cookie']
const RESPONSE_FIELDS = ['content-type', 'www-authenticate', 'retry-after']

/** Another node's admin port and the path to request from it. */
interface ForwardTarget {
  readonly nodeId: string
  readonly address: string
  /** Undefined if the port does not use TLS. */
  readonly tls: ClientTls | undefined
  readonly path: string
}

/** Forwards a request to another node's admin port. The request body is not forwarded. */
async function forwardToNode(
  request: LocalRequest,
  { nodeId, address, tls, path }: ForwardTarget,
  logger: Logger,
): Promise<Reply> {
  const ended = new AbortController()
  const end = (): void => ended.abort()
  const timer = setTimeout(end, TIMEOUT_MS)
  request.signal.addEventListener('abort', end)
  try {
    const response = await sendRequest({
      url: new URL(`${tls === undefined ? 'http' : 'https'}://${address}`),
      tls,
      proxyUrl: 'none',
      method: request.method,
      path,
      headers: {
        ...only(REQUEST_FIELDS, request.rawHeaders),
        [FOR_NODE_FIELD]: encodeURIComponent(nodeId),
      },
      signal: ended.signal,
    })
    const { statusCode: status = 502, rawHeaders } = response.setTimeout(TIMEOUT_MS, end)
    if (status === MISDIRECTED.status) {
      response.destroy()
      return misdirectedResponse(nodeId, address)
    }
    return { status, fields: only(RESPONSE_FIELDS, rawHeaders), stream: response }
  } catch (error) {
    if (ended.signal.aborted) return ERROR_REPLIES.timeout
    const failure = explainTlsFailure(error as Error, tls?.hasCertificate ?? false)
    const reason = failure ?? describeError(error)
    logger.warn('could not forward to the admin port of another node', { address, reason })
    return ERROR_REPLIES.unreachable
  } finally {
    clearTimeout(timer)
  }
}

function misdirectedResponse(nodeId: string, address: string): Reply {
  const error =
    `the admin address of ${nodeId}, ${address}, leads to another node: ask ${nodeId} itself, ` +
    'or give it an admin.bind_addr and admin.advertise_addr that the other nodes reach'
  return requestError(502, error)
}

function only(names: readonly string[], fields: string[]): Record<string, string> {
  return Object.fromEntries(
    names.flatMap((name) => {
      const value = fieldValue(fields, name)
      return value === undefined ? [] : [[name, value]]
    }),
  )
}
