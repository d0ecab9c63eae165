/** An address to listen on or dial. `host` is a name or an IP without brackets; '' means any. */
export interface HostPort {
  readonly host: string
  readonly port: number
}

/**
 * Parses `host:port`, `:port`, `1.2.3.4:port` or `[::1]:port`, with a port from 0 to 65535. Returns
 * undefined for anything else.
 */
export function parseHostPort(text: string): HostPort | undefined {
  const match = /^(?:\[([0-9a-fA-F:.]+)\]|([^:[\]\s/]*)):(\d{1,5})$/.exec(text)
  if (match === null) return undefined
  const port = parsePort(match[3] as string)
  if (port === undefined) return undefined
  return { host: match[1] ?? match[2] ?? '', port }
}

/** Parses a decimal port number from 0 to 65535. */
export function parsePort(text: string): number | undefined {
  if (!/^\d{1,5}$/.test(text)) return undefined
  const port = Number(text)
  return port <= 65_535 ? port : undefined
}

export function formatHostPort({ host, port }: HostPort): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

/** Whether `host` is an IPv4 address, or an IPv6 one with or without brackets. */
export function isIpAddress(host: string): boolean {
  return isIpv4(host) || /^\[?[0-9a-fA-F]*:[0-9a-fA-F:.]*\]?$/.test(host)
}

const OCTET = String.raw`(?:25[0-5]|2[0-4]\d|[01]?\d?\d)`
const IPV4_ADDRESS = new RegExp(String.raw`^(?:${OCTET}\.){3}${OCTET}$`)

function isIpv4(host: string): boolean {
  return IPV4_ADDRESS.test(host)
}

/** Whether `address` is a loopback address or `localhost`. */
export function isLoopback(address: string): boolean {
  return /^(?:(?:::ffff:)?127(?:\.\d{1,3}){3}|::1|localhost)$/i.test(address)
}

/** Whether the host is a wildcard bind address, which listens on all interfaces. */
export function isWildcardAddress(host: string): boolean {
  return host === '' || host === '0.0.0.0' || host === '::'
}

/** Whether the name `localhost` leads to a port bound to `host`. It does not for 127.0.0.2. */
export function isReachableAtLocalhost(host: string): boolean {
  return isWildcardAddress(host) || ['127.0.0.1', '::1', 'localhost'].includes(host)
}

/** Converts a bound address to one that this machine can dial, or open in a browser. */
export function toDialAddress({ host, port }: HostPort): HostPort {
  return { host: isWildcardAddress(host) ? 'localhost' : host, port }
}
