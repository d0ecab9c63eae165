import { isLoopback, parseHostPort, parsePort } from '../std/host-port.ts'
import type { HostPort } from '../std/host-port.ts'

/** The forms of a local address, for help and error messages. */
export const LOCAL_ADDRESS_FORMS = 'a port (7000, on this machine only) or host:port'

/**
 * Reads one of the LOCAL_ADDRESS_FORMS; undefined when `addr` has another form. A port without a
 * host listens on loopback only, so that an endpoint is not exposed to the network by accident.
 */
export function parseLocalAddress(addr: string): HostPort | undefined {
  const port = parsePort(addr)
  return port === undefined ? parseHostPort(addr) : { host: '127.0.0.1', port }
}

/** Why a proxy must not listen at `addr`: it asks its clients for nothing. */
export function proxyAddressMistake(addr: string): string | undefined {
  if (isLoopback(parseLocalAddress(addr)?.host ?? '')) return undefined
  return 'socks listens on loopback only: whoever reaches the port uses your token'
}
