import { isIP } from 'node:net'
import { assert } from '../../std/assert.ts'
import { parseHostPort, type HostPort } from '../../std/host-port.ts'

/** Splits a gossip address. Its host is an IP address: names from the wire are never resolved. */
export function parseNodeAddress(address: string): HostPort {
  const hostPort = parseHostPort(address)
  assert(hostPort !== undefined, 'addresses of nodes are checked when they are decoded')
  return hostPort
}

/** Whether a port that is bound to this host listens on all addresses. */
export function isAnyAddress(host: string): boolean {
  return host === '' || host === '0.0.0.0' || host === '::'
}

/** Whether a port that is bound to `bound` can use the IP family of `host`. */
export function takesFamilyOf(bound: string, host: string): boolean {
  return bound === '::' || isIP(bound) === 0 || isIP(bound) === isIP(host)
}
