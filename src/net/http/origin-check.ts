import type { IncomingMessage } from 'node:http'
import { fieldCount, fieldValue, fieldValues, type Fields } from '../../http/fields.ts'
import type { HostNames } from './host-names.ts'
import { isLoopback } from '../../std/host-port.ts'
import { parseHostPattern } from './host-pattern.ts'

/** An origin (RFC 6454 §6.2): a scheme, a host, and a port unless it is the default. */
interface Origin {
  readonly scheme: string
  /** In lower case, without the default port of the scheme. */
  readonly host: string
}

/** The parts of a request that tell which page sent it. */
type PageRequest = Pick<IncomingMessage, 'rawHeaders' | 'socket'>

export interface OriginCheckOptions {
  /** Origins of other sites whose pages are allowed. `*` is all of them. */
  readonly allowed: readonly string[]
  /** The name of the setting, for messages. */
  readonly setting: string
  /** The names of this machine. */
  readonly hosts: HostNames
  /** A page was refused. */
  readonly refused: () => void
}

/** Fields that a proxy before the port adds. Browsers do not let pages set them. */
const FORWARDING_FIELDS = ['forwarded', 'x-forwarded-for', 'x-forwarded-host', 'via']

/**
 * Decides which web pages may open a WebSocket to a port. Browsers let every page open one to any
 * address, also within a private network, and name the page in `Origin` only (RFC 6455 §10.2).
 * Programs send no Origin and are always allowed.
 *
 *     no Origin                        a program: allowed
 *     Origin’s host is the Host        a page of this port: allowed, unless it uses DNS rebinding
 *     listed, or the list has `*`      allowed
 *     anything else, `null` included   refused
 */
export class OriginCheck {
  private readonly options: OriginCheckOptions
  private allowed: ReadonlySet<string>

  constructor(options: OriginCheckOptions) {
    this.options = options
    this.allowed = allowedSet(options.allowed)
  }

  /** Replaces the list of allowed origins. */
  configure(allowed: readonly string[]): void {
    this.allowed = allowedSet(allowed)
  }

  /** The reason why a handshake is refused; undefined if it is allowed. */
  refusal(request: PageRequest): string | undefined {
    const origins = fieldValues(request.rawHeaders, 'origin')
    if (origins.length === 0 || this.allowed.has('*')) return undefined
    const reason = origins.length > 1 ? 'more than one origin' : this.reason(request, origins[0])
    if (reason !== undefined) this.options.refused()
    return reason
  }

  private reason(request: PageRequest, text = ''): string | undefined {
    const origin = parseOrigin(text)
    if (origin !== undefined && this.allowed.has(formatOrigin(origin))) return undefined
    const isOwn = origin !== undefined && origin.host === hostOf(request, origin.scheme)
    if (isOwn && !this.isRebound(request, origin.host)) return undefined
    const advice = `list it in ${this.options.setting} to let its pages in`
    return `origin ${JSON.stringify(text.slice(0, SHOWN_MAX))} is not allowed: ${advice}`
  }

  /**
   * Whether the page uses DNS rebinding to this machine: a browser on this machine connected over
   * loopback without a proxy, with a name that this machine does not have.
   */
  private isRebound({ socket, rawHeaders }: PageRequest, host: string): boolean {
    if (!isLoopback(socket.localAddress ?? '') || this.options.hosts.includes(host)) return false
    return !isForwarded(rawHeaders)
  }
}

/** Whether a proxy has passed the request on. */
export function isForwarded(rawHeaders: Readonly<Fields>): boolean {
  return FORWARDING_FIELDS.some((name) => fieldCount(rawHeaders, name) > 0)
}

/** Whether `text` is a valid entry: an origin, or `*`. */
export function isOriginPattern(text: string): boolean {
  return text === '*' || parseOrigin(text) !== undefined
}

const SHOWN_MAX = 100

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
  // Browsers send an international name in its ASCII form.
  const ascii = host.replace(
    /^[^:]*/,
    (name) => (/[^ -~]/.test(name) && parseHostPattern(name)) || name,
  )
  return { scheme, host: withoutDefaultPort(ascii, scheme) }
}

function formatOrigin({ scheme, host }: Origin): string {
  return `${scheme}://${host}`
}

function allowedSet(allowed: readonly string[]): ReadonlySet<string> {
  return new Set(
    allowed.map((text) => {
      const origin = parseOrigin(text)
      return origin === undefined ? text : formatOrigin(origin)
    }),
  )
}

/**
 * The host of the request. The scheme of the page determines the default port, because TLS may end
 * at a proxy.
 */
function hostOf({ rawHeaders }: PageRequest, scheme: string): string {
  return withoutDefaultPort((fieldValue(rawHeaders, 'host') ?? '').toLowerCase(), scheme)
}

function withoutDefaultPort(host: string, scheme: string): string {
  const port = DEFAULT_PORTS.get(scheme)
  return port !== undefined && host.endsWith(port) ? host.slice(0, -port.length) : host
}
