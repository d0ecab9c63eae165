import { parseTargetName } from '../../protocol/target.ts'
import { type HostPort, parsePort } from '../../std/host-port.ts'
import { parseIp } from '../../std/ip-address.ts'

/** Describes the entry syntax, for help and error messages. */
export const ALLOW_ENTRY_SYNTAX =
  'an IP address, CIDR range or host name, followed by ports: 10.0.0.0/24:5432, ' +
  '[fd00::/64]:8000-8099, db.corp:*, *.corp.example:443'

/** A CIDR range as its IP version followed by its prefix bits: `4:00001010` is 10.0.0.0/8. */
type BitPrefix = string

interface AllowEntry {
  /** An entry has either a CIDR prefix or a host name, which may start with `*.`. */
  readonly prefix?: BitPrefix
  readonly name?: string
  readonly firstPort: number
  readonly lastPort: number
}

const PORT_MAX = 65_535
const ENTRY_PATTERN = /^(?:\[([^\]]*:[^\]]*)\]|([^:]+)):(?:\*|(\d+)(?:-(\d+))?)$/

/** Loopback and link-local addresses, which include cloud metadata services. */
const LOCAL_CIDRS = ['127.0.0.0/8', '169.254.0.0/16', '::1', 'fe80::/10', 'fd00:ec2::254']

/** Unspecified addresses. The kernel treats 0.0.0.0 and :: as the local machine. */
const UNSPECIFIED_CIDRS = ['0.0.0.0/8', '::']

const LOCAL_PREFIXES = LOCAL_CIDRS.map((cidr) => parsePrefix(cidr) as BitPrefix)
const UNSPECIFIED_PREFIXES = UNSPECIFIED_CIDRS.map((cidr) => parsePrefix(cidr) as BitPrefix)

/**
 * An allowlist of the targets (see `parseTarget`) that an agent may dial or a token may request. A
 * loopback or link-local address must be allowed explicitly, by an entry within that range: neither
 * 0.0.0.0/0 nor a host name permits it.
 */
export class AllowList {
  private readonly entries: readonly AllowEntry[]

  /** Parses the allowlist entries, ignoring malformed ones. */
  constructor(entries: readonly string[]) {
    this.entries = entries.map(parseEntry).filter((entry) => typeof entry !== 'string')
  }

  /**
   * Whether an entry matches the target without DNS resolution: IP addresses are compared with CIDR
   * entries, and host names with host name entries.
   */
  matches(target: HostPort): boolean {
    const { host, port } = target
    if (parseIp(host) !== undefined) return this.permits(target, host)
    // A wildcard matches exactly one label, as in certificates (RFC 9525 §6.3).
    const wildcard = host.replace(/^[^.]+\./, '*.')
    return this.entriesForPort(port).some(({ name }) => name === host || name === wildcard)
  }

  /**
   * Whether an entry lists exactly this host name, as opposed to matching it by wildcard. An exact
   * match means that the operator chose the name, whereas a wildcard lets the client choose.
   */
  matchesExactly({ host, port }: HostPort): boolean {
    return this.entriesForPort(port).some(({ name }) => name === host)
  }

  /**
   * Whether the target's host name could resolve to an allowed address. If not, the DNS lookup is
   * skipped.
   */
  mayPermit(target: HostPort): boolean {
    return (
      this.matches(target) ||
      this.entriesForPort(target.port).some(({ name }) => name === undefined)
    )
  }

  /** Whether `address`, which is the target's host or one of its resolved IPs, may be dialled. */
  permits(target: HostPort, address: string): boolean {
    const bits = parsePrefix(address)
    if (
      bits === undefined ||
      UNSPECIFIED_PREFIXES.some((unspecifiedPrefix) => bits.startsWith(unspecifiedPrefix))
    )
      return false
    const localPrefix = LOCAL_PREFIXES.find((prefix) => bits.startsWith(prefix))
    const coversAddress = ({ prefix }: AllowEntry): boolean =>
      prefix !== undefined && bits.startsWith(prefix) && prefix.startsWith(localPrefix ?? '')
    if (this.entriesForPort(target.port).some(coversAddress)) return true
    return localPrefix === undefined && parseIp(target.host) === undefined && this.matches(target)
  }

  private entriesForPort(port: number): readonly AllowEntry[] {
    return this.entries.filter(({ firstPort, lastPort }) => firstPort <= port && port <= lastPort)
  }
}

/** Validates an allowlist entry. Returns an error message, or undefined if it is valid. */
export function validateAllowEntry(text: string): string | undefined {
  const entry = parseEntry(text)
  return typeof entry === 'string' ? entry : undefined
}

function parseEntry(text: string): AllowEntry | string {
  const [, bracketedHost, plainHost, first, last = first] = ENTRY_PATTERN.exec(text) ?? []
  const host = bracketedHost ?? plainHost
  if (host === undefined) return 'an entry must have the form host:port'
  const firstPort = first === undefined ? 1 : (parsePort(first) ?? 0)
  const lastPort = last === undefined ? PORT_MAX : (parsePort(last) ?? 0)
  if (firstPort < 1 || lastPort < firstPort)
    return 'ports must be between 1 and 65535, with the lower one first'
  const prefix = parsePrefix(host)
  if (prefix !== undefined) {
    const isUnspecified = UNSPECIFIED_PREFIXES.some((unspecifiedPrefix) =>
      prefix.startsWith(unspecifiedPrefix),
    )
    return isUnspecified
      ? 'the unspecified address (0.0.0.0 or ::) cannot be a target'
      : { prefix, firstPort, lastPort }
  }
  if (host.includes('/')) return 'a CIDR range must be a network address and a prefix length'
  const wildcard = host.startsWith('*.') ? '*.' : ''
  const name = parseTargetName(host.slice(wildcard.length))
  if (name === 'localhost')
    return 'loopback cannot be allowed by host name: use 127.0.0.1 instead of localhost'
  if (name === undefined) return 'the host must be an IP address or a host name'
  return { name: wildcard + name, firstPort, lastPort }
}

/**
 * Parses an IP or CIDR range. Returns undefined if it is invalid or has host bits set
 * (10.0.0.7/24).
 */
function parsePrefix(cidr: string): BitPrefix | undefined {
  const [, address = '', prefixLength] = /^([^/]+)(?:\/(0|[1-9]\d{0,2}))?$/.exec(cidr) ?? []
  const bytes = parseIp(address)
  if (bytes === undefined) return undefined
  const bits = Array.from(bytes, (byte) => byte.toString(2).padStart(8, '0')).join('')
  const length = Number(prefixLength ?? bits.length)
  if (length > bits.length || bits.includes('1', length)) return undefined
  // Treat IPv4-mapped IPv6 addresses as IPv4 (RFC 4291 §2.5.5.2).
  return `${bytes.length === 4 ? 4 : 6}:${bits.slice(0, length)}`.replace(/^6:0{80}1{16}/, '4:')
}
