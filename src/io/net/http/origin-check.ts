import type { IncomingMessage } from 'node:http'
import { headerCount, headerValue, headerValues, type RawHeaders } from '#core/http/headers.ts'
import type { HostAllowList } from './host-allow-list.ts'
import { isLoopback } from '#std/host-port.ts'
import { parseHostPattern } from './host-pattern.ts'

/** An origin (RFC 6454 §6.2): a scheme, a host, and a port unless it is the default. */
interface Origin {
  readonly scheme: string
  /** The host and port, lowercased. The scheme's default port is omitted. */
  readonly host: string
}

/** The parts of a request that identify the page that sent it. */
type OriginCheckRequest = Pick<IncomingMessage, 'rawHeaders' | 'socket'>

export interface OriginCheckOptions {
  /** The allowed cross-site origins. `*` allows all. */
  readonly allowed: readonly string[]
  /** The name of the allowed-origins setting, for error messages. */
  readonly settingName: string
  /** The host names of this machine. */
  readonly allowedHosts: HostAllowList
  /** Called when a request is rejected. */
  readonly onRejected: () => void
}

/** Headers added by a reverse proxy. Browsers do not let pages set them. */
const FORWARDING_HEADERS = ['forwarded', 'x-forwarded-for', 'x-forwarded-host', 'via']

/**
 * Validates the `Origin` of WebSocket handshakes. Browsers let any page open a WebSocket to any
 * address, even in a private network, and identify the page only in `Origin` (RFC 6455 §10.2).
 * Non-browser clients send no Origin and are always allowed.
 *
 *     no Origin                        not a browser: allowed
 *     Origin's host equals Host        same origin: allowed, unless it is DNS rebinding
 *     listed, or the list has `*`      allowed
 *     anything else, including `null`  rejected
 */
export class OriginCheck {
  private readonly options: OriginCheckOptions
  private allowedOrigins: ReadonlySet<string>

  constructor(options: OriginCheckOptions) {
    this.options = options
    this.allowedOrigins = normalizeOrigins(options.allowed)
  }

  /** Replaces the list of allowed origins. */
  configure(allowed: readonly string[]): void {
    this.allowedOrigins = normalizeOrigins(allowed)
  }

  /** Returns the reason for rejecting a handshake, or undefined if it is allowed. */
  validate(request: OriginCheckRequest): string | undefined {
    const origins = headerValues(request.rawHeaders, 'origin')
    if (origins.length === 0 || this.allowedOrigins.has('*')) return undefined
    const reason = origins.length > 1 ? 'more than one origin' : this.check(request, origins[0])
    if (reason !== undefined) this.options.onRejected()
    return reason
  }

  private check(request: OriginCheckRequest, text = ''): string | undefined {
    const origin = parseOrigin(text)
    if (origin !== undefined && this.allowedOrigins.has(formatOrigin(origin))) return undefined
    const isSameOrigin =
      origin !== undefined && origin.host === getRequestHost(request, origin.scheme)
    if (isSameOrigin && !this.isDnsRebinding(request, origin.host)) return undefined
    const hint = `list it in ${this.options.settingName} to let its pages in`
    return (
      `origin ${JSON.stringify(text.slice(0, SHOWN_ORIGIN_LENGTH_MAX))} ` +
      `is not allowed: ${hint}`
    )
  }

  /**
   * Detects DNS rebinding: a local browser connected over loopback, without a proxy, using a host
   * name that does not belong to this machine.
   */
  private isDnsRebinding({ socket, rawHeaders }: OriginCheckRequest, host: string): boolean {
    if (!isLoopback(socket.localAddress ?? '') || this.options.allowedHosts.includes(host))
      return false
    return !isForwarded(rawHeaders)
  }
}

/** Whether the request came through a proxy. */
export function isForwarded(rawHeaders: Readonly<RawHeaders>): boolean {
  return FORWARDING_HEADERS.some((name) => headerCount(rawHeaders, name) > 0)
}

/** Whether `text` is a valid origin allowlist entry: an origin, or `*`. */
export function isOriginPattern(text: string): boolean {
  return text === '*' || parseOrigin(text) !== undefined
}

const SHOWN_ORIGIN_LENGTH_MAX = 100

const ORIGIN = /^([a-z][a-z0-9+.-]*):\/\/((?:\[[0-9a-f:.]+\]|[^\s/?#@:[\]*]+)(?::\d{1,5})?)$/i

const DEFAULT_PORTS: ReadonlyMap<string, string> = new Map([
  ['http', ':80'],
  ['ws', ':80'],
  ['https', ':443'],
  ['wss', ':443'],
])

function parseOrigin(text: string): Origin | undefined {
  const [, scheme, host] = ORIGIN.exec(text.toLowerCase()) ?? []
  if (scheme === undefined || host === undefined) return undefined
  // Browsers send internationalized names as Punycode.
  const asciiHost = host.replace(
    /^[^:]*/,
    (name) => (/[^ -~]/.test(name) && parseHostPattern(name)) || name,
  )
  return { scheme, host: withoutDefaultPort(asciiHost, scheme) }
}

function formatOrigin({ scheme, host }: Origin): string {
  return `${scheme}://${host}`
}

function normalizeOrigins(allowed: readonly string[]): ReadonlySet<string> {
  return new Set(
    allowed.map((text) => {
      const origin = parseOrigin(text)
      return origin === undefined ? text : formatOrigin(origin)
    }),
  )
}

/**
 * Returns the normalized Host header. The default port is taken from the page's scheme, because a
 * proxy may have terminated TLS.
 */
function getRequestHost({ rawHeaders }: OriginCheckRequest, scheme: string): string {
  return withoutDefaultPort((headerValue(rawHeaders, 'host') ?? '').toLowerCase(), scheme)
}

function withoutDefaultPort(host: string, scheme: string): string {
  const port = DEFAULT_PORTS.get(scheme)
  return port !== undefined && host.endsWith(port) ? host.slice(0, -port.length) : host
}
