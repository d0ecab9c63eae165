import type { Agent, IncomingMessage } from 'node:http'
import { isDeepStrictEqual } from 'node:util'
import type { RawHeaders } from '#core/http/headers.ts'
import type { Logger } from '#io/log/logger.ts'
import { createKeepAliveAgent, readBytes, sendRequest } from '#io/net/outbound/http-request.ts'
import { SocketDialer } from '#io/net/socket/socket-dialer.ts'
import { ClientTlsFiles, type ClientTlsSettings } from '#io/net/tls/client-tls-files.ts'
import type { ClientTls } from '#io/net/tls/client-tls.ts'
import { explainTlsFailure } from '#io/net/tls/explain-failure.ts'
import { describeError, errorCode, toError } from '#std/errors.ts'

const TIMEOUT_MS = 5_000
const IDLE_CONNECTIONS_MAX = 32
/** The response body limit. Large enough for a sign-in page. */
const BODY_BYTES_MAX = 256 * 1024

const SETTINGS_PATH = 'proxy: forward: tls'

/** A response from a forward auth server. */
export interface ForwardResponse {
  readonly status: number
  readonly headers: Readonly<RawHeaders>
  readonly body: Uint8Array
}

/** A pool of keep-alive connections, and the TLS settings that they were all opened with. */
interface ConnectionPool {
  readonly tls: ClientTls | undefined
  readonly httpAgent: Agent
}

/** The HTTP client for forward auth servers, with keep-alive connection pooling. */
export class ForwardClient {
  private readonly headBytesMax: number
  private readonly logger: Logger
  private readonly dialer = new SocketDialer()
  private readonly httpPool = createPool(undefined)
  private httpsPool = createPool(undefined)
  private settings: ClientTlsSettings
  /** The loaded TLS files. Undefined after a settings change, until they are reloaded. */
  private files: ClientTlsFiles | undefined

  /** Throws a TlsError if the TLS files cannot be loaded. */
  constructor(settings: ClientTlsSettings, headBytesMax: number, logger: Logger) {
    this.settings = settings
    this.headBytesMax = headBytesMax
    this.logger = logger
    this.files = new ClientTlsFiles(settings, SETTINGS_PATH, logger)
  }

  reload(settings: ClientTlsSettings): void {
    if (isDeepStrictEqual(settings, this.settings)) return
    this.settings = settings
    this.files = undefined
  }

  /**
   * Sends an auth subrequest. Resolves with the response, or with an error message if the request
   * failed.
   */
  async send(url: URL, headers: Record<string, string[]>): Promise<ForwardResponse | string> {
    const { dialer, headBytesMax } = this
    const signal = AbortSignal.timeout(TIMEOUT_MS)
    try {
      const { tls, httpAgent } = url.protocol === 'https:' ? this.getHttpsPool() : this.httpPool
      const request = { url, headers, tls, dialer, signal, headBytesMax, isOnBehalfOfClient: true }
      // Retry once on a new connection, since the server may have just closed the keep-alive
      // connection.
      const retryOnReset = async (error: unknown): Promise<IncomingMessage> => {
        if (errorCode(error) !== 'ECONNRESET') throw error
        return sendRequest(request)
      }
      const response = await sendRequest({ ...request, connections: httpAgent }).catch(retryOnReset)
      const body = await readBytes(response, BODY_BYTES_MAX)
      return { status: response.statusCode ?? 0, headers: response.rawHeaders, body }
    } catch (error) {
      return signal.aborted ? 'the request timed out' : this.describeFailure(toError(error), url)
    }
  }

  /**
   * Returns the HTTPS connection pool, replacing it if the TLS files or settings have changed.
   * Otherwise a busy keep-alive connection could stay in use after its CA is no longer trusted.
   * Connections in the old pool close after their in-flight requests.
   */
  private getHttpsPool(): ConnectionPool {
    this.files ??= new ClientTlsFiles(this.settings, SETTINGS_PATH, this.logger)
    const tls = this.files.current
    if (tls === this.httpsPool.tls) return this.httpsPool
    const { httpAgent } = this.httpsPool
    httpAgent.maxFreeSockets = 0
    for (const socket of Object.values(httpAgent.freeSockets).flat()) socket?.destroy()
    this.httpsPool = createPool(tls)
    return this.httpsPool
  }

  private describeFailure(error: Error, { protocol }: URL): string {
    if (errorCode(error) === 'HPE_HEADER_OVERFLOW') {
      return 'the response headers exceed proxy.http.max_header_bytes'
    }
    const failure = protocol === 'https:' && explainTlsFailure(error, this.settings.cert !== '')
    return failure ? `${failure} (proxy.forward.tls)` : describeError(error)
  }
}

function createPool(tls: ClientTls | undefined): ConnectionPool {
  return { tls, httpAgent: createKeepAliveAgent(IDLE_CONNECTIONS_MAX) }
}
