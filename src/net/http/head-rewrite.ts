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
  /** As `ownHost` returns it. */
  readonly host: string
  /** Precedes every request's path. */
  readonly basePath: string
  readonly logger: { warn(message: string, fields: Record<string, unknown>): void } | undefined
}

/** The Host with which a client next to the service would ask it. */
export function ownHost(address: SocketAddress, isTls: boolean): string {
  if ('path' in address) return 'localhost'
  return formatHostPort(address).replace(isTls ? /:443$/ : /:80$/, '')
}

export function isHostHeader(text: string): boolean {
  return text !== '' && isHost(text)
}

/** A URL with an authority, whose scheme may be left out (RFC 3986 §4.2). */
const LOCATION = /^(https?:)?\/\/([^/?#]*)(.*)$/i

/** Changes the heads between a listener and its HTTP service: Host, redirects and other fields. */
export class HeadRewrite {
  private readonly service: RewrittenService
  private readonly hostHeader: string
  private readonly requests: HeaderRules
  private readonly responses: HeaderRules

  /** Undefined when the settings change nothing. */
  static of(settings: HeadRewriteSettings, service: RewrittenService): HeadRewrite | undefined {
    const hasRules = [settings.requestHeaders, settings.responseHeaders].some(
      ({ set, setFromFile, remove }) => set.length + setFromFile.length + remove.length > 0,
    )
    const isNeeded = hasRules || settings.hostHeader !== 'preserve'
    return isNeeded ? new HeadRewrite(settings, service) : undefined
  }

  private constructor(settings: HeadRewriteSettings, service: RewrittenService) {
    const unreadable = (reason: string): void =>
      service.logger?.warn('the file of a header is invalid; its last value stays', { reason })
    this.service = service
    this.hostHeader = settings.hostHeader
    this.requests = new HeaderRules(settings.requestHeaders, unreadable)
    this.responses = new HeaderRules(settings.responseHeaders, unreadable)
  }

  /** The fields of a request for the service. */
  request(method: string, fields: Readonly<Fields>): Fields {
    const { requests, hostHeader, service } = this
    // The response to TRACE would show the values to the client (RFC 9110 §9.3.8).
    const changed = method === 'TRACE' ? requests.without(fields) : requests.apply(fields)
    if (hostHeader === 'preserve') return changed
    return withValues(changed, 'host', () => (hostHeader === 'rewrite' ? service.host : hostHeader))
  }

  /** The fields of a response for the client. `asked`: those of its request, unchanged. */
  response(fields: Readonly<Fields>, asked: Readonly<Fields>): Fields {
    if (this.hostHeader !== 'rewrite') return this.responses.apply(fields)
    return this.responses.apply(withValues(fields, 'location', (url) => this.publicUrl(url, asked)))
  }

  /** The URL by which the client reaches a URL of the service; others stay as they are. */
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

/** Several proxies make a list; its first member is about the client. */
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
