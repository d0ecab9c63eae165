import { parseHostPort } from './host-port.ts'
import { ipBytes, ipText } from './ip-address.ts'

/**
 * What counts as one client where clients share something: an IPv4 address, or the /64 of an IPv6
 * address, within which a host picks addresses at will (RFC 8981). Other texts stay as they are,
 * but without a port: some proxies write that of each connection into X-Forwarded-For.
 */
export function clientNetwork(address: string): string {
  if (!address.includes(':')) return address
  const host = parseHostPort(address)?.host ?? address
  const bytes = ipBytes(host)
  if (bytes === undefined) return host
  const text = ipText(bytes)
  return text.includes(':') ? `${ipText(bytes.fill(0, 8))}/64` : text
}
