import { parseHostPort } from './host-port.ts'
import { ipBytes, ipText } from './ip-address.ts'

/** An IPv6 address that begins as its /64 is written. Parsing would cost a tenth of a request. */
const USUAL_IPV6 = /^((?:[1-9a-f][\da-f]{0,3}:){4})[\da-f:]+$/

/**
 * What counts as one client where clients share something: an IPv4 address, or the /64 of an IPv6
 * address, within which a host picks addresses at will (RFC 8981). Other texts stay as they are,
 * but without a port: some proxies write that of each connection into X-Forwarded-For.
 */
export function clientNetwork(address: string): string {
  if (!address.includes(':')) return address
  const prefix = USUAL_IPV6.exec(address)?.[1]
  if (prefix !== undefined) return `${prefix}:/64`
  const host = parseHostPort(address)?.host ?? address
  const bytes = ipBytes(host)
  if (bytes === undefined) return host
  const text = ipText(bytes)
  return text.includes(':') ? `${ipText(bytes.fill(0, 8))}/64` : text
}
