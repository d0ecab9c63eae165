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

const SETUP_HINT = '; updates need downloads.enabled, and HTTPS to the host of upstream.public_url'
const STATUS_HINTS: Readonly<Record<number, string>> = {
  403: SETUP_HINT,
  404: SETUP_HINT,
  410: "; the server's release was withdrawn or taken back",
}

/** Sends requests to an agent's server. It sends no token, and follows no redirects. */
export class UpdateClient {
  readonly origin: string
  /** Whether a response is known to come from the server. */
  readonly isAuthenticated: boolean
  private readonly url: string
  private readonly rootCas: string | Buffer | undefined
  private readonly tls: ClientTls
  private readonly proxyUrl: URL | undefined

  constructor({ url, proxyUrl, tls }: AgentConnection) {
    const httpUrl = buildHttpUrl(url, '/')
    this.origin = httpUrl.origin
    this.isAuthenticated = isSecureUrl(httpUrl) && tls.insecureSkipVerify !== true
    this.url = url
    this.rootCas = tls.rootCas
    this.tls = new ClientTls(tls)
    this.proxyUrl = proxyUrl === '' ? undefined : parseProxyUrl(proxyUrl)
  }

  /** Returns a client for an npm registry. It also trusts public CAs, and has no certificate. */
  withRegistry(url: string): UpdateClient {
    const rootCas = [...loadDefaultCas(), String(this.rootCas ?? '')].join('\n')
    return new UpdateClient({ url, proxyUrl: this.proxyUrl?.href ?? '', tls: { rootCas } })
  }

  async get(
    target: string,
    signal: AbortSignal,
    headers: OutgoingHttpHeaders = {},
  ): Promise<IncomingMessage> {
    const [path = '', query] = target.split('?')
    const url = buildHttpUrl(this.url, path)
    for (const [name, value] of new URLSearchParams(query)) url.searchParams.set(name, value)
    return sendRequest({ url, tls: this.tls, proxyUrl: this.proxyUrl, headers, signal })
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
