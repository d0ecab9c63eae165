import { type RawHeaders, headerValue, isHeader } from '../../http/headers.ts'
import { isHost } from '../../http/request-rules.ts'
import { formatHostPort } from '../../std/host-port.ts'
import type { SocketAddress } from '../socket/socket-dialer.ts'
import { type HeaderChanges, HeaderRules } from './header-rules.ts'

export interface HeadRewriteSettings {
  /**
   * How to set the Host header: `preserve`, `rewrite` (to the service's host) or a literal value.
   */
  readonly hostHeader: string
  readonly requestHeaders: HeaderChanges
  readonly responseHeaders: HeaderChanges
}

export interface RewriteTarget {
  /** The service's own Host value, as returned by `formatServiceHost`. */
  readonly host: string
  /** The prefix added to every request path. */
  readonly basePath: string
  readonly logger: { warn(message: string, fields: Record<string, unknown>): void } | undefined
}

/** Returns the Host header that a client would send when calling the service directly. */
export function formatServiceHost(address: SocketAddress, isTls: boolean): string {
  if ('path' in address) return 'localhost'
  return formatHostPort(address).replace(isTls ? /:443$/ : /:80$/, '')
}

export function isHostHeader(text: string): boolean {
  return text !== '' && isHost(text)
}

/** Matches an absolute or scheme-relative URL (RFC 3986 §4.2). */
const LOCATION = /^(https?:)?\/\/([^/?#]*)(.*)$/i

/** Rewrites headers between a listener and its HTTP service: Host, Location and custom rules. */
export class HeadRewriter {
  private readonly service: RewriteTarget
  private readonly hostHeader: string
  private readonly requestRules: HeaderRules
  private readonly responseRules: HeaderRules

  /** Returns undefined if the settings require no rewriting. */
  static of(settings: HeadRewriteSettings, service: RewriteTarget): HeadRewriter | undefined {
    const hasRules = [settings.requestHeaders, settings.responseHeaders].some(
      ({ set, setFromFile, remove }) => set.length + setFromFile.length + remove.length > 0,
    )
    const needsRewrite = hasRules || settings.hostHeader !== 'preserve'
    return needsRewrite ? new HeadRewriter(settings, service) : undefined
  }

  private constructor(settings: HeadRewriteSettings, service: RewriteTarget) {
    const onFileError = (reason: string): void =>
      service.logger?.warn('header file is invalid; keeping the previous value', { reason })
    this.service = service
    this.hostHeader = settings.hostHeader
    this.requestRules = new HeaderRules(settings.requestHeaders, onFileError)
    this.responseRules = new HeaderRules(settings.responseHeaders, onFileError)
  }

  /** Returns the request headers to send to the service. */
  request(method: string, headers: Readonly<RawHeaders>): RawHeaders {
    const { requestRules, hostHeader, service } = this
    // Do not add headers to a TRACE request. Their values may be secret, and the response would
    // echo them to the client (RFC 9110 §9.3.8).
    const rewrittenHeaders =
      method === 'TRACE' ? requestRules.strip(headers) : requestRules.apply(headers)
    if (hostHeader === 'preserve') return rewrittenHeaders
    return mapHeaderValues(rewrittenHeaders, 'host', () =>
      hostHeader === 'rewrite' ? service.host : hostHeader,
    )
  }

  /**
   * Returns the response headers to send to the client. `requestHeaders` are the request's headers
   * before rewriting.
   */
  response(headers: Readonly<RawHeaders>, requestHeaders: Readonly<RawHeaders>): RawHeaders {
    if (this.hostHeader !== 'rewrite') return this.responseRules.apply(headers)
    return this.responseRules.apply(
      mapHeaderValues(headers, 'location', (url) => this.toPublicUrl(url, requestHeaders)),
    )
  }

  /** Maps a URL that points at the service to its public URL. Other URLs are returned unchanged. */
  private toPublicUrl(url: string, requestHeaders: Readonly<RawHeaders>): string {
    const { host, basePath } = this.service
    const [, scheme = '', authority = '', rest = ''] = LOCATION.exec(url) ?? []
    const withoutDefaultPort = authority.replace(
      scheme.toLowerCase() === 'https:' ? /:443$/ : /:80$/,
      '',
    )
    const isServiceHost = [authority, withoutDefaultPort].some(
      (text) => text.toLowerCase() === host.toLowerCase(),
    )
    const path = rest.slice(basePath.length)
    if (!isServiceHost || !rest.startsWith(basePath) || !/^(?:$|[/?#])/.test(path)) return url
    const publicHost =
      firstListItem(requestHeaders, 'x-forwarded-host') ?? headerValue(requestHeaders, 'host') ?? ''
    if (!isHostHeader(publicHost)) return url
    const publicScheme = firstListItem(requestHeaders, 'x-forwarded-proto')
    const isKnownScheme = publicScheme === 'http' || publicScheme === 'https'
    return `${isKnownScheme ? `${publicScheme}:` : ''}//${publicHost}${path}`
  }
}

/** Returns the first item of a list header. In a proxy chain, that item describes the client. */
function firstListItem(headers: Readonly<RawHeaders>, lowerName: string): string | undefined {
  return headerValue(headers, lowerName)?.split(',', 1)[0]?.trim()
}

function mapHeaderValues(
  headers: Readonly<RawHeaders>,
  lowerName: string,
  transform: (value: string) => string,
): RawHeaders {
  return headers.map((text, i) =>
    i % 2 === 1 && isHeader(headers[i - 1] as string, lowerName) ? transform(text) : text,
  )
}
