import { createHash } from 'node:crypto'
import type { Socket } from 'node:net'
import type { ClientTlsFiles } from '#io/net/tls/client-tls-files.ts'
import { getHint } from '#sdk/connect/connect-advice.ts'
import { connect } from '#sdk/connect/connect.ts'
import { PikoError } from '#sdk/connect/piko-error.ts'
import type { ProxyRequest, Route } from '#sdk/forwarded-port.ts'
import { FairSemaphore } from '#std/fair-semaphore.ts'
import { buildDialPlan } from './dial-plan.ts'
import { type EndpointName, parseEndpointHost } from './endpoint-host.ts'
import { type ForwardLogin, getLoginHint } from './forward-login.ts'
import { HandshakeLimiter } from './handshake-limiter.ts'
import type { PortEntry } from './port-set.ts'
import type { ForwardConfig } from './settings.ts'
import { TenantTokens } from './tenant-tokens.ts'

interface PortRouterOptions {
  readonly getConfig: () => ForwardConfig
  readonly tls: ClientTlsFiles
  readonly login: ForwardLogin | undefined
}

/** Chooses each connection's endpoint, tenant and token, and applies the limits between tenants. */
export class PortRouter {
  readonly tokens: TenantTokens
  private readonly options: PortRouterOptions
  private readonly handshakes = new HandshakeLimiter()
  private readonly connections: FairSemaphore

  constructor(options: PortRouterOptions) {
    this.options = options
    this.tokens = new TenantTokens(options.getConfig)
    this.connections = new FairSemaphore(options.getConfig().maxConnections || Infinity)
  }

  /** Throws a PikoError if the connection is refused. */
  route(port: PortEntry, socket: Socket, request: ProxyRequest | undefined): Route {
    const { getConfig, tls, login } = this.options
    const { allEndpoints, target, tokenFile } = port.config
    const { endpointId, tenantId } = allEndpoints ? parseRequest(request) : port.config
    const settings = { ...getConfig().connect, tenantId }
    const plan = {
      ...buildDialPlan({ endpointId, target }, () => settings, tls, login),
      ...(request !== undefined && !allEndpoints && { target: request.target }),
      resume: getConfig().stream.resume,
    }
    if (login !== undefined) return { plan, getHint: (reason) => getLoginHint(login, reason) }
    const readToken = (): string =>
      allEndpoints
        ? this.tokens.readForHost(tenantId)
        : this.tokens.read(tenantId, port.config.tokenFile)
    const credentials = {
      endpointId,
      tenantId,
      token: readToken(),
      tokenFile: this.tokens.findFile(tenantId, tokenFile),
    }
    if (hasOwnTokens(getConfig())) this.admit(tenantId, socket)
    return {
      plan: { ...plan, token: undefined, connect: this.connectWith(readToken) },
      getHint: (reason) => getHint(reason, credentials),
    }
  }

  /** Keeps one tenant from using all the connections that a node allows an address. */
  private admit(tenantId: string, socket: Socket): void {
    if (socket.destroyed) throw new PikoError('aborted')
    if (!this.connections.tryAcquire(tenantId)) {
      const text = 'the tenant has used its share of max_connections'
      throw new PikoError('unavailable', text, { status: 429 })
    }
    socket.once('close', () => this.connections.release(tenantId))
  }

  /** Returns a `connect` that reads the token for each dial and resume. */
  private connectWith(readToken: () => string): typeof connect {
    return async (url, target, attempt) => {
      const token = readToken()
      const handshake = async (): ReturnType<typeof connect> =>
        connect(url, { ...target, token }, attempt)
      if (!hasOwnTokens(this.options.getConfig())) return handshake()
      const key = createHash('sha256').update(`${target.tenantId} ${token}`).digest('base64')
      const deadline = { signal: attempt.signal, timeoutMs: target.connectTimeoutMs }
      return this.handshakes.run(key, deadline, handshake)
    }
  }
}

/** With only `connect.token`, there are no other tenants to protect. */
function hasOwnTokens({ tokenDir, ports }: ForwardConfig): boolean {
  return tokenDir !== '' || ports.some(({ tokenFile }) => tokenFile !== '')
}

function parseRequest(request: ProxyRequest | undefined): EndpointName {
  const name = parseEndpointHost(request?.rawHost ?? '')
  if ('refused' in name) throw new PikoError('rejected', name.refused, { status: 403 })
  return name
}
