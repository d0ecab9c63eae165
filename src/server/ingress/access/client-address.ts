import { isIPv4, type Socket } from 'node:net'
import { type RawHeaders, headerValue, isHeader } from '#core/http/headers.ts'
import type { Logger } from '#io/log/logger.ts'
import { expandTrustedProxies, findAmbiguousRange } from '#io/net/limits/ambiguous-ranges.ts'
import { CidrSet } from '#io/net/limits/cidr-set.ts'
import { hasProxiedPeer, peerAddress } from '#io/net/socket/peer-address.ts'
import { parseIp, formatIp } from '#std/ip-address.ts'
import { RepeatFilter } from '#std/repeat-filter.ts'
import type { ClientInfo } from '../edge/forwarded-head.ts'

/** The network origin of a request. */
export interface ClientAddress {
  /** The socket's peer address, or the source address from its PROXY protocol header. */
  readonly address: string
  /** Whether `address` is a trusted proxy. */
  readonly isProxy: boolean
  /** Whether `address` is a trusted proxy, or the operator may have meant it to be one. */
  readonly mayBeProxy: boolean
  /**
   * The client IP as reported by trusted proxies, used for rules, rate limits, bans and logs. It is
   * in canonical form without a port, or empty if the socket is already closed.
   */
  readonly clientIp: string
  /**
   * True if `clientIp` may be a proxy's IP rather than the client's. It then matches no CIDR range
   * in `networks`.
   */
  readonly isAddressUnverified: boolean
}

/** The sender of a request to the proxy port. */
export interface Client extends ClientAddress, ClientInfo {
  readonly socket: Socket
  /** Whether the client uses TLS, either to this node or to a trusted proxy in front of it. */
  readonly isSecure: boolean
}

/** A port's trusted proxy settings. */
export interface ProxyTrust {
  readonly trustedProxies: readonly string[]
  readonly trustedHops: number
}

const UNVERIFIED_REASONS = {
  unread:
    'the address is a trusted proxy, but X-Forwarded-For has more entries than trusted_hops ' +
    'allows',
  malformed: 'the X-Forwarded-For entry added by this proxy is not a valid IP address',
} as const

/** The minimum interval between two warnings with the same reason. */
const WARNING_INTERVAL_MS = 60_000

/** Long enough for an IPv6 address with a zone and a port. A longer entry cannot be an address. */
const ENTRY_CHARACTERS_MAX = 72

/**
 * Determines the client IP behind a port's trusted proxies. Each proxy appends its peer's address
 * to X-Forwarded-For, so the list is read from the right, and a client can forge only the left end:
 *
 *     X-Forwarded-For: forged, 203.0.113.9, 10.0.0.1        socket: 10.0.0.2
 *                              ▲ hop 2      ▲ hop 1
 *
 * An entry is used only if a trusted proxy wrote it. The walk therefore stops at the first
 * untrusted address, such as a client that connected to the inner proxy directly. It also stops
 * after `trusted_hops` entries, because a trusted CIDR range may contain clients as well as
 * proxies. A PROXY protocol header counts as the first hop.
 *
 * The result is unverified if the walk stops at a malformed entry, or with entries remaining at an
 * address that is or may be a proxy. Logs and limits then use the last valid address as the client
 * IP.
 */
export class TrustedProxies {
  private readonly port: 'proxy' | 'upstream'
  private readonly logger: Pick<Logger, 'warn'>
  private readonly trustedCidrs = new CidrSet([])
  private readonly repeatFilter = new RepeatFilter(WARNING_INTERVAL_MS)
  private trustedHops = 1
  private hasAmbiguousRange = false

  constructor(port: 'proxy' | 'upstream', settings: ProxyTrust, logger: Pick<Logger, 'warn'>) {
    this.port = port
    this.logger = logger
    this.configure(settings)
  }

  configure({ trustedProxies, trustedHops }: ProxyTrust): void {
    const ranges = expandTrustedProxies(trustedProxies)
    this.trustedCidrs.replace(ranges)
    this.hasAmbiguousRange = findAmbiguousRange(ranges) !== undefined
    this.trustedHops = trustedHops
    this.repeatFilter.clear()
  }

  includes(address: string): boolean {
    return this.trustedCidrs.includes(address)
  }

  resolveClient(socket: Socket, headers: Readonly<RawHeaders>): ClientAddress {
    const address = peerAddress(socket)
    const isProxy = this.includes(address)
    const mayBeProxy = isProxy || this.mayBeUnlistedProxy(address)
    let remainingHops = isProxy ? joinForwardedFor(headers) : undefined
    let clientIp = address
    let isAddressUnverified = mayBeProxy && !isProxy && joinForwardedFor(headers) !== undefined
    for (let hop = isProxy && hasProxiedPeer(socket) ? 2 : 1; remainingHops !== undefined; hop++) {
      const commaIndex = remainingHops.lastIndexOf(',')
      const entry = remainingHops.slice(commaIndex + 1).trim()
      const entryAddress = hop > this.trustedHops ? undefined : parseEntryAddress(entry)
      if (entryAddress === undefined) {
        this.warnUnverified(hop > this.trustedHops ? 'unread' : 'malformed', clientIp, entry)
        isAddressUnverified = true
        break
      }
      clientIp = entryAddress
      isAddressUnverified = commaIndex >= 0 && this.mayBeUnlistedProxy(entryAddress)
      remainingHops =
        commaIndex >= 0 && this.includes(entryAddress)
          ? remainingHops.slice(0, commaIndex)
          : undefined
    }
    return { address, isProxy, mayBeProxy, clientIp, isAddressUnverified }
  }

  /**
   * Whether the operator may rely on a range such as ::/1 to trust this IPv4 address. What it
   * forwards is not trusted, but its own address, probably a private one, must not pass for the
   * client's either.
   */
  private mayBeUnlistedProxy(address: string): boolean {
    return this.hasAmbiguousRange && isIPv4(address) && !this.includes(address)
  }

  private warnUnverified(
    reason: keyof typeof UNVERIFIED_REASONS,
    address: string,
    entry: string,
  ): void {
    if (!this.repeatFilter.isNew(reason, performance.now())) return
    this.logger.warn("the client's address is in doubt", {
      'client-ip': address,
      reason: UNVERIFIED_REASONS[reason],
      entry: entry.slice(0, ENTRY_CHARACTERS_MAX),
      setting: `${this.port}.trusted_hops`,
      hops: this.trustedHops,
    })
  }
}

/**
 * Whether the client uses TLS. X-Forwarded-Proto from a trusted proxy overrides the port's
 * `scheme`.
 */
export function clientUsesTls(
  isProxy: boolean,
  headers: Readonly<RawHeaders>,
  scheme: string,
): boolean {
  return ((isProxy ? headerValue(headers, 'x-forwarded-proto') : undefined) ?? scheme) === 'https'
}

/** Joins all X-Forwarded-For headers into one list (RFC 9110 §5.3). Undefined if there are none. */
function joinForwardedFor(headers: Readonly<RawHeaders>): string | undefined {
  let list: string | undefined
  for (let i = 0; i < headers.length; i += 2) {
    if (!isHeader(headers[i] as string, 'x-forwarded-for')) continue
    const line = headers[i + 1] as string
    list = list === undefined ? line : `${list},${line}`
  }
  return list
}

/**
 * Fast path for IP addresses that are already in canonical form. Parsing them would make each
 * request about 10% more expensive.
 */
const PLAIN_IPV4 =
  /^(?:(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)\.){3}(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)$/
const PLAIN_IPV6 = /^(?:[1-9a-f][\da-f]{0,3}:){7}[1-9a-f][\da-f]{0,3}$/

/** Matches `[2001:db8::1]`, `[2001:db8::1]:443` or `192.0.2.1:443`. */
const BRACKETED_OR_WITH_PORT = /^(?:\[(.*:.*)\](?::\d{1,5})?|([\d.]+):\d{1,5})$/

/** An IPv6 zone id identifies one of the proxy's interfaces (RFC 4007 §11). */
const IPV6_WITH_ZONE = /^(.*:.*)%[\w.-]+$/

/**
 * Parses an entry into a canonical IP address, converting IPv4-mapped addresses to IPv4. Returns
 * undefined if the entry is malformed.
 */
function parseEntryAddress(entry: string): string | undefined {
  if (PLAIN_IPV4.test(entry) || PLAIN_IPV6.test(entry)) return entry
  if (entry.length > ENTRY_CHARACTERS_MAX) return undefined
  const [, bracketedHost, hostBeforePort] = BRACKETED_OR_WITH_PORT.exec(entry) ?? []
  const host = bracketedHost ?? hostBeforePort ?? entry
  const bytes = parseIp(IPV6_WITH_ZONE.exec(host)?.[1] ?? host)
  return bytes && formatIp(bytes)
}
