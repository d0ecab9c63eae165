import { ipBytes, ipText } from './ip-address.ts'

/**
 * What counts as one client where clients share something: an IPv4 address, or the /64 of an IPv6
 * address, within which a host picks addresses at will (RFC 8981). Other texts stay as they are.
 */
export function clientNetwork(address: string): string {
  const bytes = address.includes(':') ? ipBytes(address) : undefined
  if (bytes === undefined) return address
  const text = ipText(bytes)
  return text.includes(':') ? `${ipText(bytes.fill(0, 8))}/64` : text
}
