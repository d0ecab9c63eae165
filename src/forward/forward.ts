import { ForwardedPort } from '../sdk/forwarded-port.ts'
import type { Reloadable } from '../config/reload/config-reload.ts'
import type { Logger } from '../log/logger.ts'
import { getHint } from '../sdk/connect/connect-advice.ts'
import { hasServerCode, toConnectError } from '../sdk/connect/connect-error.ts'
import { YoungGenerationGc } from '../net/loop/young-generation-gc.ts'
import { readDialError } from '../net/outbound/dial-error.ts'
import { sendRequest } from '../net/outbound/http-request.ts'
import { ClientTlsFiles } from '../net/tls/client-tls-files.ts'
import { TENANT_HEADER } from '../protocol/piko-headers.ts'
import { buildAuthorizationHeaders } from '../sdk/connect/authorization-headers.ts'
import type { PikoError } from '../sdk/connect/piko-error.ts'
import { buildHttpUrl } from '../sdk/connect/piko-url.ts'
import type { DialStreamOptions } from '../sdk/dial-stream.ts'
import { assert } from '../std/assert.ts'
import { formatHostPort, type HostPort } from '../std/host-port.ts'
import { buildDialPlan } from './dial-plan.ts'
import { discardIfRevoked, type ForwardLogin, getLoginHint, isLoginGone } from './forward-login.ts'
import { readProxyRequest } from './proxy-request.ts'
import type { ForwardConfig, PortConfig } from './settings.ts'
import { parseLocalAddress } from './local-address.ts'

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
  private readonly ports: readonly ForwardedPort[]
  private readonly youngGc = YoungGenerationGc.enable(GC_TUNING)
  private summary = ''
  private fail: ((error: Error) => void) | undefined
  /** Resolves once a connection finds that the login was revoked or deleted. */
  readonly failed = new Promise<Error>((resolve) => {
    this.fail = resolve
  })

  constructor(config: ForwardConfig, logger: Logger, login?: ForwardLogin) {
    this.login = login
    this.config = config
    this.logger = logger
    this.tls = new ClientTlsFiles(config.connect.tls, 'connect: tls', logger.child('tls'))
    this.ports = config.ports.map((port) => this.createPort(port))
  }

  /** Opens every port and returns the addresses. Rejects if that fails or the login is denied. */
  async start(): Promise<readonly HostPort[]> {
    const addresses: HostPort[] = []
    if (this.login !== undefined) await this.checkLogin(this.login)
    for (const [i, port] of this.ports.entries()) {
      const address = await port.listen()
      addresses.push(address)
      const source = formatHostPort(address).replace(/^127\.0\.0\.1:/, 'localhost:')
      this.summary += `Forwarding  ${source} -> ${this.config.ports[i]?.endpointId}\n`
    }
    return addresses
  }

  /** Only the short form, which uses the login, has a summary. */
  async formatSummary(): Promise<string> {
    return this.login === undefined ? '' : this.summary
  }

  /** Applies the settings that can change at run time (those marked `reload`). */
  reload(config: ForwardConfig): void {
    const { token, tokenFile } = config.connect
    this.config = { ...this.config, connect: { ...this.config.connect, token, tokenFile } }
  }

  /**
   * Closes every port. Open connections are aborted instead of drained, since they could stay open
   * indefinitely.
   */
  async shutdown(): Promise<void> {
    await Promise.all(this.ports.map(async (port) => port.close()))
    this.logger.info('forward stopped')
  }

  /** Resets all local connections. */
  abort(): void {
    for (const port of this.ports) void port.close()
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

  private createPort(port: PortConfig): ForwardedPort {
    const { addr, endpointId, protocol } = port
    const address = parseLocalAddress(addr)
    assert(address !== undefined, 'the local address must already be validated')
    const { login } = this
    return new ForwardedPort({
      address,
      plan: {
        ...buildDialPlan(port, () => this.config.connect, this.tls, login),
        resume: this.config.stream.resume,
      },
      readRequest: protocol === 'socks' ? readProxyRequest : undefined,
      getHintFields: (reason) => {
        const { token, tenantId } = this.config.connect
        const advice = login
          ? getLoginHint(login, reason)
          : getHint(reason, { token: token.reveal(), tenantId, endpointId })
        return advice === undefined ? {} : { advice }
      },
      onBytes: (byteCount) => this.youngGc.add(byteCount),
      onDialFailed: (error) => void this.onDialFailed(error),
      logger: this.logger.child('forward'),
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
