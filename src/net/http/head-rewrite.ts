import { type Fields, fieldValue, isField } from '../../http/fields.ts'
import { isHost } from '../../http/request-rules.ts'
import { formatHostPort } from '../../std/host-port.ts'
import type { SocketAddress } from '../socket/socket-dialer.ts'
import { type HeaderChanges, HeaderRules } from './header-rules.ts'

export interface HeadRewriteSettings {
  /** `preserve`, `rewrite` or a host. */
  readonly hostHeader: string
  readonly requestHeaders: HeaderChanges
  readonly responseHeaders: HeaderChanges
}

export interface RewrittenService {
  /** The service's own Host value, as returned by `formatServiceHost`. */
  readonly host: string
  /** The prefix added to every request path. */
  readonly basePath: string
  readonly logger: { warn(message: string, fields: Record<string, unknown>): void } | undefined
}

/** Returns the Host header that a client would send when calling the service directly. */
export function ownHost(address: SocketAddress, isTls: boolean): string {
  if ('path' in address) return 'localhost'
  return formatHostPort(address).replace(isTls ? /:443$/ : /:80$/, '')
}

export function isHostHeader(text: string): boolean {
  return text !== '' && isHost(text)
}

/** Matches an absolute or scheme-relative URL (RFC 3986 §4.2). */
const LOCATION = /^(https?:)?\/\/([^/?#]*)(.*)$/i

/** Rewrites headers between a listener and its HTTP service: Host, Location and custom rules. */
export class HeadRewrite {
  private readonly service: RewrittenService
  private readonly hostHeader: string
  private readonly requests: HeaderRules
  private readonly responses: HeaderRules

  /** Returns undefined if the settings require no rewriting. */
  static of(settings: HeadRewriteSettings, service: RewrittenService): HeadRewrite | undefined {
    const hasRules = [settings.requestHeaders, settings.responseHeaders].some(
      ({ set, setFromFile, remove }) => set.length + setFromFile.length + remove.length > 0,
    )
    const isNeeded = hasRules || settings.hostHeader !== 'preserve'
    return isNeeded ? new HeadRewrite(settings, service) : undefined
  }

  private constructor(settings: HeadRewriteSettings, service: RewrittenService) {
    const unreadable = (reason: string): void =>
      service.logger?.warn('header file is invalid; keeping the previous value', { reason })
    this.service = service
    this.hostHeader = settings.hostHeader
    this.requests = new HeaderRules(settings.requestHeaders, unreadable)
    this.responses = new HeaderRules(settings.responseHeaders, unreadable)
  }

  /** Returns the request headers to send to the service. */
  request(method: string, fields: Readonly<Fields>): Fields {
    const { requests, hostHeader, service } = this
    // A TRACE response would echo the injected values back to the client (RFC 9110 §9.3.8).
    const changed = method === 'TRACE' ? requests.without(fields) : requests.apply(fields)
    if (hostHeader === 'preserve') return changed
    return withValues(changed, 'host', () => (hostHeader === 'rewrite' ? service.host : hostHeader))
  }

  /**
   * Returns the response headers for the client. `requestHeaders` are the original, unmodified
   * ones.
   */
  response(fields: Readonly<Fields>, asked: Readonly<Fields>): Fields {
    if (this.hostHeader !== 'rewrite') return this.responses.apply(fields)
    return this.responses.apply(withValues(fields, 'location', (url) => this.publicUrl(url, asked)))
  }

  /** Maps a URL that points at the service to its public URL. Other URLs are returned unchanged. */
  private publicUrl(url: string, asked: Readonly<Fields>): string {
    const { host, basePath } = this.service
    const [, scheme = '', authority = '', rest = ''] = LOCATION.exec(url) ?? []
    const named = authority.replace(scheme.toLowerCase() === 'https:' ? /:443$/ : /:80$/, '')
    const isOwn = [authority, named].some((text) => text.toLowerCase() === host.toLowerCase())
    const path = rest.slice(basePath.length)
    if (!isOwn || !rest.startsWith(basePath) || !/^(?:$|[/?#])/.test(path)) return url
    const publicHost = firstOf(asked, 'x-forwarded-host') ?? fieldValue(asked, 'host') ?? ''
    if (!isHostHeader(publicHost)) return url
    const publicScheme = firstOf(asked, 'x-forwarded-proto')
    const isKnown = publicScheme === 'http' || publicScheme === 'https'
    return `${isKnown ? `${publicScheme}:` : ''}//${publicHost}${path}`
  }
}

/** Returns the first item of a list header. In a proxy chain, that item describes the client. */
function firstOf(fields: Readonly<Fields>, lowerName: string): string | undefined {
  return fieldValue(fields, lowerName)?.split(',', 1)[0]?.trim()
}

function withValues(
  fields: Readonly<Fields>,
  lowerName: string,
  change: (value: string) => string,
): Fields {
  return fields.map((text, i) =>
    i % 2 === 1 && isField(fields[i - 1] as string, lowerName) ? change(text) : text,
  )
}
