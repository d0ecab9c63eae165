import { ForwardedPort } from '#sdk/forwarded-port.ts'
import type { Reloadable } from '#io/config/reload/config-reload.ts'
import type { Logger } from '#io/log/logger.ts'
import { hasServerCode, toConnectError } from '#sdk/connect/connect-error.ts'
import { YoungGenerationGc } from '#io/net/loop/young-generation-gc.ts'
import { readDialError } from '#io/net/outbound/dial-error.ts'
import { sendRequest } from '#io/net/outbound/http-request.ts'
import { ClientTlsFiles } from '#io/net/tls/client-tls-files.ts'
import { TENANT_HEADER } from '#core/protocol/piko-headers.ts'
import { buildAuthorizationHeaders } from '#sdk/connect/authorization-headers.ts'
import type { PikoError } from '#sdk/connect/piko-error.ts'
import { buildHttpUrl } from '#sdk/connect/piko-url.ts'
import type { DialStreamOptions } from '#sdk/dial-stream.ts'
import { parseTarget } from '#core/protocol/target.ts'
import { formatHostPort, type HostPort } from '#std/host-port.ts'
import { CLIENT_BUDGET } from '#io/mux/client-budget.ts'
import { manageMemory } from '#io/memory/manage-memory.ts'
import { buildDialPlan } from './dial-plan.ts'
import { discardIfRevoked, type ForwardLogin, getLoginHint, isLoginGone } from './forward-login.ts'
import { readProxyRequest } from './proxy-request.ts'
import type { ForwardConfig, PortConfig } from './settings.ts'
import { PortRouter } from './port-router.ts'
import { type PortEntry, PortSet, toPortFields } from './port-set.ts'

/**
 * The interval is a full window, so that a buffer retained for a replay never survives two minor
 * GCs. The heap is tiny, and must have room for that many buffers without a full GC.
 */
const GC_TUNING = { intervalBytes: 16 * 1024 * 1024, growthPercent: 600 }

const ACCESS_CHECK_TIMEOUT_MS = 3_000

/** `piko forward`: opens local ports and forwards their connections to TCP endpoints. */
export class Forward implements Reloadable<ForwardConfig> {
  private config: ForwardConfig
  private readonly logger: Logger
  private readonly tls: ClientTlsFiles
  private readonly login: ForwardLogin | undefined
  private readonly router: PortRouter
  private readonly portLogger: Logger
  private readonly ports: PortSet
  private readonly youngGc = YoungGenerationGc.enable(GC_TUNING)
  private summary = ''
  private fail: ((error: Error) => void) | undefined
  /** Resolves once a connection finds that the login was revoked or deleted. */
  readonly failed = new Promise<Error>((resolve) => {
    this.fail = resolve
  })

  constructor(config: ForwardConfig, logger: Logger, login?: ForwardLogin) {
    manageMemory(CLIENT_BUDGET.memory, { gc: this.youngGc })
    this.login = login
    this.config = config
    this.logger = logger
    this.tls = new ClientTlsFiles(config.connect.tls, 'connect: tls', logger.child('tls'))
    this.router = new PortRouter({ getConfig: () => this.config, tls: this.tls, login })
    this.portLogger = logger.child('forward')
    this.ports = new PortSet((entry) => this.createPort(entry), this.portLogger)
  }

  /** Returns the addresses of the ports that opened. Rejects if all fail or the login is denied. */
  async start(): Promise<readonly HostPort[]> {
    const addresses: HostPort[] = []
    if (this.login !== undefined) await this.checkLogin(this.login)
    const entries = await this.updatePorts()
    for (const { config, boundAddress } of entries) {
      if (boundAddress === undefined) continue
      addresses.push(boundAddress)
      const source = formatHostPort(boundAddress).replace(/^127\.0\.0\.1:/, 'localhost:')
      this.summary += `Forwarding  ${source} -> ${config.endpointId}\n`
    }
    const error = entries[0]?.error
    if (addresses.length > 0 || error === undefined) return addresses
    await this.ports.close()
    throw error
  }

  /** Only the short form, which uses the login, has a summary. */
  async formatSummary(): Promise<string> {
    return this.login === undefined ? '' : this.summary
  }

  /** Applies the settings that can change at run time (those marked `reload`). */
  async reload(config: ForwardConfig): Promise<void> {
    const { token, tokenFile, tenantId } = config.connect
    const connect = { ...this.config.connect, token, tokenFile, tenantId }
    this.config = { ...this.config, connect, ports: config.ports, tokenDir: config.tokenDir }
    await this.updatePorts()
  }

  /**
   * Closes every port. Open connections are aborted instead of drained, since they could stay open
   * indefinitely.
   */
  async shutdown(): Promise<void> {
    await this.ports.close()
    this.logger.info('forward stopped')
  }

  /** Resets all local connections. */
  abort(): void {
    void this.ports.close()
  }

  private async checkLogin(login: ForwardLogin): Promise<void> {
    for (const port of this.config.ports) {
      const error = await checkAccess(
        buildDialPlan(port, () => this.config.connect, this.tls, login),
      )
      if (error === undefined) continue
      await discardIfRevoked(login, error)
      const reason = [error.message, getLoginHint(login, error)].filter(Boolean).join('; ')
      throw new Error(`cannot connect to ${port.endpointId}: ${reason}`)
    }
  }

  private async onDialFailed(error: unknown): Promise<void> {
    if (this.login === undefined) return
    await discardIfRevoked(this.login, error)
    if (hasServerCode(error, 'revoked-token') || isLoginGone(error))
      this.fail?.(new Error(`your login is no longer valid; run piko login ${this.login.url}`))
  }

  private async updatePorts(): Promise<readonly PortEntry[]> {
    const { ports, connect, tokenDir } = this.config
    if (this.router.tokens.isDirectoryMissing())
      this.portLogger.warn('token_dir does not exist', { path: tokenDir })
    const withTenant = (port: PortConfig): PortConfig =>
      port.tenantId !== '' || port.allEndpoints ? port : { ...port, tenantId: connect.tenantId }
    return this.ports.update(ports.map(withTenant))
  }

  /** Only warns, because each connection looks for the token again. */
  private checkToken(entry: PortEntry): void {
    const reason = this.router.tokens.findError(entry.config.tenantId, entry.config.tokenFile)
    if (reason !== undefined)
      this.portLogger.warn('port has no token', { ...toPortFields(entry), reason })
  }

  private createPort(entry: PortEntry): ForwardedPort {
    const { endpointId, tenantId, target, protocol, allEndpoints } = entry.config
    if (!allEndpoints && entry.error === undefined) this.checkToken(entry)
    return new ForwardedPort({
      address: entry.address,
      destination: {
        url: this.config.connect.url,
        endpointId: allEndpoints ? '*' : endpointId,
        tenantId,
        target: parseTarget(target),
      },
      route: (socket, request) => this.router.route(entry, socket, request),
      readRequest: protocol === 'socks' ? readProxyRequest : undefined,
      onBytes: (byteCount) => this.youngGc.add(byteCount),
      onDialFailed: (error) => void this.onDialFailed(error),
      logger: this.portLogger,
    })
  }
}

/**
 * Returns the error if the token may not connect to the endpoint. The TCP route checks access
 * first, so a WebSocket handshake with no key finds out without dialling the service. Other
 * failures may be temporary, and are left for each connection to report.
 */
async function checkAccess(plan: DialStreamOptions): Promise<PikoError | undefined> {
  const error = toConnectError(await probeTcpRoute(plan).catch((failure: unknown) => failure))
  return error.code === 'unauthorized' ? error : undefined
}

async function probeTcpRoute(plan: DialStreamOptions): Promise<Error> {
  const { token, tenantId, proxyUrl, connectTimeoutMs: timeoutMs } = plan
  const url = buildHttpUrl(plan.url, `/_piko/v1/tcp/${encodeURIComponent(plan.endpointId)}`)
  const signal = AbortSignal.timeout(ACCESS_CHECK_TIMEOUT_MS)
  const headers = {
    connection: 'Upgrade',
    upgrade: 'websocket',
    ...(await buildAuthorizationHeaders(token, { timeoutMs, signal })),
    ...(tenantId !== undefined && { [TENANT_HEADER]: tenantId }),
  }
  return readDialError(await sendRequest({ url, tls: plan.tls?.(), proxyUrl, headers, signal }))
}
