import { type RawHeaders, headerValue, isHeader } from '#core/http/headers.ts'
import { mapResourceUrls, withoutPathOverrides } from '#core/http/path-headers.ts'
import { stripPrefix } from '#core/http/path-prefix.ts'
import { percentDecode } from '#core/http/path-readings.ts'
import { isHost } from '#core/http/request-rules.ts'
import { formatHostPort } from '#std/host-port.ts'
import type { SocketAddress } from '../socket/socket-dialer.ts'
import { type HeaderChanges, HeaderRules } from './header-rules.ts'
import { isListing, type PathMapper, withUncompressedListing } from './multi-status.ts'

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
  readonly isTls: boolean
  /** The prefix added to every request path. */
  readonly basePath: string
  readonly logger: { warn(message: string, fields: Record<string, unknown>): void } | undefined
}

/** Returns the Host header that a client would send when calling the service directly. */
export function formatServiceHost(address: SocketAddress, isTls: boolean): string {
  if ('path' in address) return 'localhost'
  return formatHostPort(address).replace(isTls ? /:443$/ : /:80$/, '')
}

/** Lowercases the keywords `preserve` and `rewrite`. A host keeps its spelling. */
export function normalizeHostHeader(text: string): string {
  return /^(?:preserve|rewrite)$/i.test(text) ? text.toLowerCase() : text
}

export function isHostHeader(text: string): boolean {
  return text !== '' && isHost(text)
}

/** Matches an absolute or scheme-relative URL (RFC 3986 §4.2). */
const LOCATION = /^(https?:)?\/\/([^/?#]*)(.*)$/i
const PORT = /:\d+$/

/**
 * Rewrites headers between a listener and its HTTP service: Host, the URLs in Location, Destination
 * and If, and custom rules.
 */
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
    const needsRewrite = hasRules || settings.hostHeader !== 'preserve' || service.basePath !== ''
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
  request(method: string, clientHeaders: Readonly<RawHeaders>): RawHeaders {
    const { requestRules, hostHeader, service } = this
    const host = hostHeader === 'rewrite' ? service.host : hostHeader
    let headers = clientHeaders
    if (service.basePath !== '')
      headers = withUncompressedListing(method, withoutPathOverrides(headers))
    if (hostHeader !== 'preserve') headers = this.toServiceUrls(headers, host)
    else if (service.basePath !== '')
      headers = this.toServiceUrls(headers, headerValue(headers, 'host') ?? service.host)
    // Do not add headers to a TRACE request. Their values may be secret, and the response would
    // echo them to the client (RFC 9110 §9.3.8).
    const rewrittenHeaders =
      method === 'TRACE' ? requestRules.strip(headers) : requestRules.apply(headers)
    if (hostHeader === 'preserve') return rewrittenHeaders
    return mapHeaderValues(rewrittenHeaders, 'host', () => host)
  }

  /**
   * Returns the response headers to send to the client. `requestHeaders` are the request's headers
   * before rewriting.
   */
  response(headers: Readonly<RawHeaders>, requestHeaders: Readonly<RawHeaders>): RawHeaders {
    if (this.hostHeader !== 'rewrite' && this.service.basePath === '')
      return this.responseRules.apply(headers)
    return this.responseRules.apply(
      mapHeaderValues(headers, 'location', (url) => this.toPublicUrl(url, requestHeaders)),
    )
  }

  /** Returns the mapper for the paths in the response, if it is a WebDAV listing that needs one. */
  getListingMapper(method: string): PathMapper | undefined {
    if (this.service.basePath === '' || !isListing(method)) return undefined
    return (path) => this.toPublicPath(path) ?? path
  }

  /**
   * Maps the URLs in WebDAV headers. Servers compare their origin with the request's own scheme and
   * host. Some ignore the origin instead, so URLs of other hosts get the base path too.
   */
  private toServiceUrls(headers: Readonly<RawHeaders>, host: string): Readonly<RawHeaders> {
    const { basePath, isTls } = this.service
    return mapResourceUrls(headers, ({ origin, path }) => {
      const isOwnHost = includesHost(getPublicHosts(headers), origin.replace(/^.*[/@]/, ''))
      return (isOwnHost ? `${isTls ? 'https' : 'http'}://${host}` : origin) + basePath + path
    })
  }

  /** Removes the base path. Returns undefined for a path outside it. */
  private toPublicPath(path: string): string | undefined {
    const { basePath } = this.service
    // Servers differ in which characters they percent-encode, and in the case of the hex digits.
    const prefix = path
      .split('/', basePath.split('/').length)
      .join('/')
      .replace(/[?#].*/, '')
    return percentDecode(prefix) === percentDecode(basePath) ? stripPrefix(prefix, path) : undefined
  }

  /** Whether the service means itself when it redirects to this scheme and authority. */
  private isServiceAuthority(
    scheme: string,
    authority: string,
    requestHeaders: Readonly<RawHeaders>,
  ): boolean {
    const { host, basePath } = this.service
    const defaultPort = scheme.toLowerCase() === 'https:' ? /:443$/ : /:80$/
    const names = basePath === '' ? [] : [...getPublicHosts(requestHeaders), this.hostHeader]
    // nginx combines the name in the Host header with the port that it listens on.
    const [port = ''] = PORT.exec(host) ?? []
    const hosts = [host, ...names, ...names.map((name) => name.replace(PORT, '') + port)]
    return includesHost(hosts, authority) || includesHost(hosts, authority.replace(defaultPort, ''))
  }

  /** Maps a URL that points at the service to its public URL. Other URLs are returned unchanged. */
  private toPublicUrl(url: string, requestHeaders: Readonly<RawHeaders>): string {
    const [, scheme = '', authority, rest = url] = LOCATION.exec(url) ?? []
    const path = this.toPublicPath(rest)
    if (path === undefined || path === url) return url
    // `/base//host` must not become a redirect to that host.
    if (authority === undefined) return /^\/[/\\\t]/.test(path) ? `/.${path}` : path
    if (!this.isServiceAuthority(scheme, authority, requestHeaders)) return url
    const [publicHost = ''] = getPublicHosts(requestHeaders)
    if (!isHostHeader(publicHost)) return url
    // A service that names the public host and https is redirecting the client to HTTPS.
    if (/^https/i.test(scheme) && !this.service.isTls && includesHost([publicHost], authority))
      return `https://${publicHost}${path}`
    const publicScheme = firstListItem(requestHeaders, 'x-forwarded-proto')
    const isKnownScheme = publicScheme === 'http' || publicScheme === 'https'
    return `${isKnownScheme ? `${publicScheme}:` : ''}//${publicHost}${path}`
  }
}

/** Returns the hosts that the client may have used, the most likely one first. */
function getPublicHosts(headers: Readonly<RawHeaders>): string[] {
  const hosts = [firstListItem(headers, 'x-forwarded-host'), headerValue(headers, 'host')]
  return hosts.filter((host) => host !== undefined)
}

function includesHost(hosts: readonly string[], authority: string): boolean {
  return authority !== '' && hosts.some((host) => host.toLowerCase() === authority.toLowerCase())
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
