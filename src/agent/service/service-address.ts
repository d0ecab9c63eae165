import { parseUnixPath } from '#io/net/socket/socket-dialer.ts'
import { parseHostPort, parsePort } from '#std/host-port.ts'
import type { HostPort } from '#std/host-port.ts'

/** Accepted service address formats, for help and error messages. */
export const SERVICE_ADDRESS_FORMS =
  'a port (3000), host:port, unix:/path, or an http, https or h2c URL'

/** Accepted address formats for a non-HTTP service. */
export const TCP_SERVICE_ADDRESS_FORMS = 'a port (6379), host:port or unix:/path'

/** A service's address and the protocol used to reach it. */
export interface ServiceAddress extends HostPort {
  /** Unix socket path. If set, it is dialled instead of the host and port. */
  readonly path?: string
  readonly tls: boolean
  /** Whether the service uses HTTP/2 without TLS (RFC 9113 §3.3). */
  readonly h2c: boolean
  /** The path of the service URL, without a trailing slash. Prepended to every request path. */
  readonly basePath: string
}

const PLAINTEXT_DEFAULTS = { tls: false, h2c: false, basePath: '' }

/** Parses an address in one of the SERVICE_ADDRESS_FORMS. Returns undefined if it is invalid. */
export function parseServiceAddress(addr: string): ServiceAddress | undefined {
  const path = parseUnixPath(addr)
  if (path !== undefined) return { ...PLAINTEXT_DEFAULTS, host: 'localhost', port: 80, path }
  const port = parsePort(addr)
  if (port !== undefined) return { ...PLAINTEXT_DEFAULTS, host: 'localhost', port }
  const hostPort = parseHostPort(addr)
  if (hostPort !== undefined) {
    return { ...PLAINTEXT_DEFAULTS, ...hostPort, host: hostPort.host || 'localhost' }
  }
  return /^(?:https?|h2c):\/\//i.test(addr) && URL.canParse(addr)
    ? fromUrl(new URL(addr))
    : undefined
}

/** Returns true if `addr` is in one of the TCP_SERVICE_ADDRESS_FORMS. */
export function isTcpServiceAddress(addr: string): boolean {
  return (parseUnixPath(addr) ?? parsePort(addr) ?? parseHostPort(addr)) !== undefined
}

function fromUrl({ protocol, hostname, port, pathname }: URL): ServiceAddress {
  const tls = protocol === 'https:'
  return {
    host: hostname.replace(/^\[(.*)\]$/, '$1') || 'localhost',
    port: port === '' ? (tls ? 443 : 80) : Number(port),
    tls,
    h2c: protocol === 'h2c:',
    basePath: pathname.replace(/\/$/, ''),
  }
}
