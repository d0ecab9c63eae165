import type { Server, Socket } from 'node:net'
import { TARGET_NODE_HEADER, TOKEN_HEADER } from '#core/protocol/piko-headers.ts'
import type { AdminGate } from '#io/auth/gates/admin-gate.ts'
import { findCredentials } from '#io/auth/gates/credentials.ts'
import { DENIALS } from '#io/auth/gates/denial.ts'
import type { Identity } from '#io/auth/gates/port-gate.ts'
import { headerValue } from '#core/http/headers.ts'
import type { Logger } from '#io/log/logger.ts'
import { respondToProbe } from '#io/metrics/metrics-server.ts'
import type { Metrics } from '#io/metrics/metrics.ts'
import type { LocalRequest, Reply } from '#io/net/edge/local-request.ts'
import { LocalServer, type ConnectionGuard } from '#io/net/edge/local-server.ts'
import type { PortTlsConfig } from '#io/net/edge/socket-server.ts'
import { jsonReply, localReply, requestError, ERROR_REPLIES } from '#io/net/http/local-reply.ts'
import { wrongPortResponse } from '#io/net/http/port-routes.ts'
import { PAGES_PATH, REDIRECT_TO_UI, type StaticPages } from '#io/net/http/static-pages.ts'
import type { ClientResolver } from '#io/net/limits/connection-limits.ts'
import { sendRequest } from '#io/net/outbound/http-request.ts'
import { peerAddress } from '#io/net/socket/peer-address.ts'
import type { ClientTls } from '#io/net/tls/client-tls.ts'
import { explainTlsFailure } from '#io/net/tls/explain-failure.ts'
import { describeError } from '#std/errors.ts'
import type { HostPort } from '#std/host-port.ts'
import { SIGN_IN_PATH, type AdminLogin, type SignInDocument } from './admin-login.ts'
import { ApiError } from './api/api-error.ts'
import { type ApiOptions, Api } from './api/api.ts'
import { toApiDenial } from './api/denials.ts'
import type { BoundOperation } from './api/operation.ts'
import { checkScopes, watchScopedToken } from './api/scoped-access.ts'
import { optionalProxyProtocol, type LoadBalancerSettings } from './optional-proxy-protocol.ts'
import { serializeStatus, getStatusPage, type StatusSource } from './status-source.ts'

export interface AdminServerOptions extends Pick<
  ApiOptions,
  'events' | 'records' | 'listImpliedRestrictions' | 'tenants'
> {
  readonly nodeId: string
  readonly status: StatusSource
  readonly operations: readonly BoundOperation[]
  readonly metrics: Metrics
  readonly logger: Logger
  /** The port's TLS settings, or undefined if it serves plain HTTP. */
  readonly security?: PortTlsConfig | undefined
  /** Client TLS settings for forwarding to other nodes' admin ports. */
  readonly forwardTls: () => ClientTls
  readonly gate: AdminGate
  /**
   * Browser login. If set, the port requires authentication even if no token keys are configured.
   */
  readonly login?: AdminLogin | undefined
  /** Returns whether a Host header value is an allowed host name for this port. */
  readonly isAllowedHost: (host: string) => boolean
  /** Whether the port is bound to a loopback address. */
  readonly isLoopbackPort: boolean
  /**
   * Returns whether the node is isolated: its peers are alive, but it receives no gossip from them.
   * An isolated node reports not ready.
   */
  readonly isIsolated: () => boolean
  /** Whether startup is blocked, because the peers reject this node's cluster secret. */
  readonly isRejected: () => boolean
  /** Whether /metrics is served without a token. */
  readonly useOpenMetrics: boolean
  /** The dashboard's static files, or undefined if the dashboard is disabled. */
  readonly dashboard: StaticPages | undefined
  /** Enforces the port's connection limits. */
  readonly guard: AdminPortGuard
  /** Returns the proxy port's current load balancer settings. */
  readonly getBalancerSettings: () => LoadBalancerSettings
}

interface AdminPortGuard extends ConnectionGuard {
  attach(server: Server, firstByteTimeoutMs: () => number, resolveClient?: ClientResolver): void
  /**
   * Closes the connection if its client IP has sent too many bad tokens. Returns true if it did.
   */
  closeIfBadTokenFlood(socket: Socket, reply: object): boolean
}

const NOT_FOUND = localReply(404)
const METHOD_NOT_ALLOWED = localReply(405)
const MISDIRECTED = new ApiError('misdirected-request', 'the request is for another node')
const LOGIN_REQUIRED = new ApiError(
  'login-required',
  'sign in to the dashboard first; this port accepts no tokens, because admin.auth is not set',
)

/** Read timeout, applied separately to the request head and the request body. */
const REQUEST_TIMEOUT_MS = 10_000

/** Maximum number of characters of a rejected host name to echo in the response. */
const ECHOED_HOST_LENGTH_MAX = 100

/** Placeholder base for parsing a request path as a URL. */
const BASE_URL = 'http://admin'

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
  private readonly publicPaths: ReadonlySet<string>
  private state: 'starting' | 'ready' | 'draining' = 'starting'

  constructor(options: AdminServerOptions) {
    const { operations, metrics, isLoopbackPort, logger, security, guard } = options
    this.options = options
    this.publicPaths = new Set([
      '/health',
      '/ready',
      ...(options.useOpenMetrics ? ['/metrics'] : []),
    ])
    this.api = new Api({
      operations,
      callerRules: { isAuthDisabled: this.isAuthDisabled, isLoopbackPort },
      logger,
      tenants: options.tenants,
      events: options.events,
      records: options.records,
      listImpliedRestrictions: options.listImpliedRestrictions,
    })
    this.server = new LocalServer({
      name: 'admin',
      timeoutMs: REQUEST_TIMEOUT_MS,
      security,
      guard: {
        attach: (server, firstByteTimeoutMs) =>
          guard.attach(
            server,
            firstByteTimeoutMs,
            optionalProxyProtocol(options.getBalancerSettings, REQUEST_TIMEOUT_MS),
          ),
        getQuota: guard.getQuota,
        close: () => guard.close(),
      },
      handler: { respond: async (request) => this.respond(request) },
    })
    metrics.gauge(
      'piko_node_ready',
      '1 if the node is ready to accept requests, otherwise 0.',
      () => Number(this.isReady),
    )
    metrics.gauge('piko_node_draining', '1 if the node is draining, otherwise 0.', () =>
      Number(this.state === 'draining'),
    )
  }

  async listen(address: HostPort): Promise<HostPort> {
    return this.server.listen(address)
  }

  /** Marks the node as ready, so that load balancers start sending it requests. */
  markReady(): void {
    this.state = 'ready'
  }

  /** Marks the node as draining, so that load balancers stop sending it requests. */
  markDraining(): void {
    this.state = 'draining'
  }

  async close(): Promise<void> {
    await this.server.close()
  }

  get isAuthDisabled(): boolean {
    return this.options.gate.isAuthDisabled && this.options.login === undefined
  }

  private get isReady(): boolean {
    return this.state === 'ready' && !this.options.isIsolated()
  }

  private async respond(request: LocalRequest): Promise<Reply | undefined> {
    const { gate, login, guard, isAllowedHost } = this.options
    if (!URL.canParse(request.url, BASE_URL)) return NOT_FOUND
    const url = new URL(request.url, BASE_URL)
    const wrongPortReply = wrongPortResponse('admin', url.pathname)
    if (wrongPortReply !== undefined) return wrongPortReply
    // Only the API has error codes. The other routes keep the error bodies of the Go Piko.
    const isApi = Api.isApiPath(url.pathname)
    const reject = (error: ApiError): Reply =>
      isApi ? error.toReply() : requestError(error.status, error.message)
    if (isForOtherNode(request, this.options.nodeId)) return reject(MISDIRECTED)
    // Health probes never use `?forward`, so a request with that parameter always requires
    // authentication.
    const isProbe = !url.searchParams.has('forward') && this.publicPaths.has(url.pathname)
    if (isProbe) return this.serveProbeOrStatus(request, url)
    const { host = '' } = request.headers
    if (this.isAuthDisabled && !isAllowedHost(host)) return reject(unknownHostError(host))
    const publicReply =
      login?.serveLoginPath(request, url) ?? this.serveDashboardFile(request, url.pathname)
    if (publicReply !== undefined) return publicReply
    const scope = isReadRequest(request) ? 'read' : 'write'
    const session = login?.admit(request, scope)
    if (session !== undefined) {
      if (session instanceof ApiError) return reject(session)
      const reply = closeStreamWhen(
        session.hasExpired,
        await this.serve(request, url, session.identity),
      )
      return { ...reply, headers: { ...reply.headers, ...session.responseHeaders } } as Reply
    }
    if (login !== undefined && gate.isAuthDisabled) return reject(LOGIN_REQUIRED)
    const credentials = findCredentials(request.rawHeaders, peerAddress(request.socket))
    const identity = await gate.admit(credentials, scope)
    if ('refused' in identity) {
      const denial = isApi ? toApiDenial(identity.refused) : DENIALS[identity.refused]
      return guard.closeIfBadTokenFlood(request.socket, denial) ? undefined : denial
    }
    const hasScopeEnded = watchScopedToken(identity.grant, this.options.tenants)
    return closeStreamWhen(
      () => gate.isRevoked(identity) || hasScopeEnded(),
      await this.serve(request, url, identity),
    )
  }

  private async serve(request: LocalRequest, url: URL, identity: Identity): Promise<Reply> {
    const nodeId = url.searchParams.get('forward')
    // The API ignores `?forward`, because every node answers for the whole cluster.
    if (Api.isApiPath(url.pathname)) return this.api.handle({ request, url, identity })
    const resource = url.pathname === '/metrics' ? 'metrics' : 'unscoped'
    const denial = checkScopes(identity.grant, { resource, access: 'read' }, this.options.tenants)
    if (denial !== undefined) return denial.toReply()
    return nodeId === null
      ? this.serveProbeOrStatus(request, url)
      : this.forward(request, url, nodeId)
  }

  /**
   * Serves the dashboard's static files. They are identical on every node and need no token, since
   * the page loads its data from the API with a token that the operator enters. `/` redirects to
   * the dashboard for browsers only.
   */
  private serveDashboardFile(request: LocalRequest, path: string): Reply | undefined {
    const { dashboard } = this.options
    if (dashboard === undefined) return undefined
    if (path === SIGN_IN_PATH) return jsonReply(this.buildSignInDocument(request))
    if (path.startsWith(PAGES_PATH))
      return dashboard.respond(request, path.slice(PAGES_PATH.length))
    const isBrowser = request.headers.accept?.includes('text/html') === true
    return path === '/ui' || (path === '/' && isBrowser) ? REDIRECT_TO_UI : undefined
  }

  private buildSignInDocument(request: LocalRequest): SignInDocument {
    const { gate, login } = this.options
    return { takes_tokens: !gate.isAuthDisabled, login: login?.describe(request) }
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

  private async serveProbeOrStatus(request: LocalRequest, url: URL): Promise<Reply> {
    const { metrics, status } = this.options
    if (!isReadRequest(request)) return METHOD_NOT_ALLOWED
    if (url.pathname === '/ready' && this.options.isRejected()) {
      const reason = 'the cluster secret differs from that of the other nodes\n'
      return localReply(503, { 'content-type': 'text/plain; charset=utf-8' }, reason)
    }
    const { isReady } = this
    const probeReply = await respondToProbe(request, url.pathname, { metrics, isReady })
    if (probeReply !== undefined) return probeReply
    const statusValue = await getStatusPage(status, url)
    if (statusValue === undefined) return NOT_FOUND
    return localReply(
      200,
      { 'content-type': 'application/json; charset=utf-8' },
      serializeStatus(statusValue),
    )
  }
}

/** How often to check whether the client of a streaming response has lost access. */
const ACCESS_CHECK_INTERVAL_MS = 1_000

/**
 * Closes a streaming response once `hasExpired` returns true. Event and request streams can stay
 * open for days and must not outlive the client's access.
 */
function closeStreamWhen(hasExpired: () => boolean, reply: Reply): Reply {
  if (!('stream' in reply) || reply.stream.destroyed) return reply
  const { stream } = reply
  const timer = setInterval(
    () => hasExpired() && stream.destroy(),
    ACCESS_CHECK_INTERVAL_MS,
  ).unref()
  stream.once('close', () => clearInterval(timer))
  return reply
}

function unknownHostError(host: string): ApiError {
  const quotedHost = JSON.stringify(host.slice(0, ECHOED_HOST_LENGTH_MAX))
  const remedy = 'list it in admin.hosts, or set admin.auth'
  return new ApiError(
    'host-not-allowed',
    `the admin port does not accept the Host header ${quotedHost}; ${remedy}`,
  )
}

/**
 * Returns whether a forwarded request was meant for a different node. An advertised address can
 * point to the wrong node: a loopback address, for example, points back to the sender.
 */
function isForOtherNode({ rawHeaders }: LocalRequest, nodeId: string): boolean {
  const targetNodeId = headerValue(rawHeaders, TARGET_NODE_HEADER)
  return targetNodeId !== undefined && targetNodeId !== encodeURIComponent(nodeId)
}

function isReadRequest({ method }: LocalRequest): boolean {
  return method === 'GET' || method === 'HEAD'
}

/** Timeout for the target node's response head, and idle timeout for its body. */
const FORWARD_TIMEOUT_MS = 15_000

/**
 * Request headers to forward. The target node needs the credentials to verify the token or session.
 */
const FORWARDED_REQUEST_HEADERS = ['authorization', TOKEN_HEADER, 'cookie']
const FORWARDED_RESPONSE_HEADERS = ['content-type', 'www-authenticate', 'retry-after']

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
  const controller = new AbortController()
  const abort = (): void => controller.abort()
  const timer = setTimeout(abort, FORWARD_TIMEOUT_MS)
  request.signal.addEventListener('abort', abort)
  try {
    const response = await sendRequest({
      url: new URL(`${tls === undefined ? 'http' : 'https'}://${address}`),
      tls,
      proxyUrl: 'none',
      method: request.method,
      path,
      headers: {
        ...pickHeaders(FORWARDED_REQUEST_HEADERS, request.rawHeaders),
        [TARGET_NODE_HEADER]: encodeURIComponent(nodeId),
      },
      signal: controller.signal,
    })
    const { statusCode: status = 502, rawHeaders } = response.setTimeout(FORWARD_TIMEOUT_MS, abort)
    if (status === MISDIRECTED.status) {
      response.destroy()
      return misdirectedResponse(nodeId, address)
    }
    return {
      status,
      headers: pickHeaders(FORWARDED_RESPONSE_HEADERS, rawHeaders),
      stream: response,
    }
  } catch (error) {
    if (controller.signal.aborted) return ERROR_REPLIES.timeout
    const failure = explainTlsFailure(error as Error, tls?.hasCertificate ?? false)
    const reason = failure ?? describeError(error)
    logger.warn("failed to forward a request to another node's admin port", { address, reason })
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

function pickHeaders(names: readonly string[], rawHeaders: string[]): Record<string, string> {
  return Object.fromEntries(
    names.flatMap((name) => {
      const value = headerValue(rawHeaders, name)
      return value === undefined ? [] : [[name, value]]
    }),
  )
}
