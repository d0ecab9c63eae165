import { isLoopback, parseHostPort, parsePort } from '#std/host-port.ts'
import type { HostPort } from '#std/host-port.ts'

/** Accepted local address formats, for help and error messages. */
export const LOCAL_ADDRESS_FORMS = 'a port (such as 7000, bound to loopback) or host:port'

/**
 * Parses an address in one of the LOCAL_ADDRESS_FORMS. Returns undefined if it is invalid. A bare
 * port listens on loopback only, so that an endpoint is not exposed to the network by accident.
 */
export function parseLocalAddress(addr: string): HostPort | undefined {
  const port = parsePort(addr)
  return port === undefined ? parseHostPort(addr) : { host: '127.0.0.1', port }
}

/** Returns an error unless `addr` is loopback, because the proxy does not authenticate clients. */
export function validateProxyAddress(addr: string): string | undefined {
  if (isLoopback(parseLocalAddress(addr)?.host ?? '')) return undefined
  return (
    'a socks port must listen on a loopback address, because anyone who can reach it can use ' +
    'your tokens; to accept that, set allow_remote (--allow-remote)'
  )
}
