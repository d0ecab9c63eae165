import { isIP } from 'node:net'
import { assert } from '#std/assert.ts'
import { parseHostPort, type HostPort } from '#std/host-port.ts'

/**
 * Parses a gossip address. The host is always an IP: hostnames received from peers are never
 * resolved.
 */
export function parseNodeAddress(address: string): HostPort {
  const hostPort = parseHostPort(address)
  assert(hostPort !== undefined, 'node addresses must have been validated when decoded')
  return hostPort
}

/** Whether a socket bound to `boundHost` supports the IP family of `host`. */
export function supportsIpFamily(boundHost: string, host: string): boolean {
  return boundHost === '::' || isIP(boundHost) === 0 || isIP(boundHost) === isIP(host)
}
