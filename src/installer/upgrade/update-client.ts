import type { IncomingMessage, OutgoingHttpHeaders } from 'node:http'
import { isSecureUrl } from '#io/net/http/secure-url.ts'
import { readText, sendRequest } from '#io/net/outbound/http-request.ts'
import { ClientTls } from '#io/net/tls/client-tls.ts'
import { loadDefaultCas } from '#io/net/tls/system-trust.ts'
import {
  DEFAULT_UPDATE_GROUP,
  parseUpdateOffer,
  UPDATE_OFFER_BYTES_MAX,
  UPDATE_PATH,
  type UpdateOffer,
} from '#core/protocol/updates.ts'
import { buildHttpUrl, parseProxyUrl } from '#sdk/connect/piko-url.ts'
import { tryParseJson } from '#std/shape.ts'
import type { AgentConnection } from '../install/agent-connection.ts'
import { UpgradeError } from './upgrade-error.ts'

/** Limits a whole request for a document, and each silence during a download. */
export const REQUEST_TIMEOUT_MS = 60_000

const REGISTRY_REDIRECTS_MAX = 5

const SETUP_HINT = '; updates need downloads.enabled, and HTTPS to the host of upstream.public_url'
const STATUS_HINTS: Readonly<Record<number, string>> = {
  403: SETUP_HINT,
  404: SETUP_HINT,
  410: "; the server's release was withdrawn or taken back",
}

/** Sends requests to an agent's server or an npm registry. It sends no token. */
export class UpdateClient {
  readonly origin: string
  /** Whether a response is known to come from the server. */
  readonly isAuthenticated: boolean
  private readonly url: string
  private readonly rootCas: string | Buffer | undefined
  private readonly tls: ClientTls
  private readonly proxyUrl: URL | undefined
  private readonly redirectsMax: number

  constructor({ url, proxyUrl, tls }: AgentConnection, redirectsMax = 0) {
    const httpUrl = buildHttpUrl(url, '/')
    this.origin = httpUrl.origin
    this.isAuthenticated = isSecureUrl(httpUrl) && tls.insecureSkipVerify !== true
    this.url = url
    this.rootCas = tls.rootCas
    this.tls = new ClientTls(tls)
    this.proxyUrl = proxyUrl === '' ? undefined : parseProxyUrl(proxyUrl)
    this.redirectsMax = redirectsMax
  }

  /**
   * Returns a client for an npm registry. It also trusts public CAs, has no certificate, and
   * follows redirects, because many registries keep their archives in an object store.
   */
  withRegistry(url: string): UpdateClient {
    const rootCas = [...loadDefaultCas(), String(this.rootCas ?? '')].join('\n')
    const proxyUrl = this.proxyUrl?.href ?? ''
    return new UpdateClient({ url, proxyUrl, tls: { rootCas } }, REGISTRY_REDIRECTS_MAX)
  }

  async get(
    target: string,
    signal: AbortSignal,
    headers: OutgoingHttpHeaders = {},
  ): Promise<IncomingMessage> {
    const [path = '', query] = target.split('?')
    let url = buildHttpUrl(this.url, path)
    for (const [name, value] of new URLSearchParams(query)) url.searchParams.set(name, value)
    const { tls, proxyUrl } = this
    for (let count = 0; ; count++) {
      const response = await sendRequest({ url, tls, proxyUrl, headers, signal })
      const { location } = response.headers
      const isRedirect = String(response.statusCode).startsWith('3') && location !== undefined
      if (!isRedirect || count === this.redirectsMax) return response
      response.destroy()
      url = new URL(location, url)
      if (!/^https?:$/.test(url.protocol)) throw new Error(`a redirect to ${url.protocol}`)
    }
  }

  async fetchText(target: string): Promise<string> {
    try {
      const response = await this.get(target, AbortSignal.timeout(REQUEST_TIMEOUT_MS))
      if (response.statusCode === 200) return await readText(response, UPDATE_OFFER_BYTES_MAX)
      response.destroy()
      throw new Error(
        `status ${response.statusCode}${STATUS_HINTS[response.statusCode ?? 0] ?? ''}`,
      )
    } catch (cause) {
      throw new UpgradeError('download', `cannot check for updates at ${this.origin}`, { cause })
    }
  }

  async fetchOffer(group = DEFAULT_UPDATE_GROUP): Promise<UpdateOffer> {
    const offer = parseUpdateOffer(
      tryParseJson(await this.fetchText(`${UPDATE_PATH}?group=${group}`)),
    )
    if (offer !== undefined) return offer
    throw new UpgradeError('download', `${this.origin} sent an invalid update offer`)
  }
}
