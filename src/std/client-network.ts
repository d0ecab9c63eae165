import { parseHostPort } from './host-port.ts'
import { parseIp, formatIp } from './ip-address.ts'

/**
 * Matches an IPv6 address whose /64 prefix is already in canonical form and needs no parsing.
 * Parsing would add 10 % to the cost of a request.
 */
const CANONICAL_IPV6_PREFIX = /^((?:[1-9a-f][\da-f]{0,3}:){4})[\da-f:]+$/

/**
 * Returns the key that identifies a client for shared limits: its IPv4 address, or the /64 of its
 * IPv6 address, within which a host can pick any address (RFC 8981). Other strings are returned
 * unchanged. Any port is stripped, since some proxies include it in X-Forwarded-For.
 */
export function clientNetwork(address: string): string {
  if (!address.includes(':')) return address
  const prefix = CANONICAL_IPV6_PREFIX.exec(address)?.[1]
  if (prefix !== undefined) return `${prefix}:/64`
  const host = parseHostPort(address)?.host ?? address
  const bytes = parseIp(host)
  if (bytes === undefined) return host
  const text = formatIp(bytes)
  return text.includes(':') ? `${formatIp(bytes.fill(0, 8))}/64` : text
}
