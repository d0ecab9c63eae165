import { isIP } from 'node:net'
import { CidrSet } from '../limits/cidr-set.ts'

/**
 * Whether `url` matches a NO_PROXY list: either `*`, or comma-separated host names, IPs and CIDR
 * ranges. A name also matches its subdomains; with a leading dot, it matches only subdomains. An
 * entry with a port matches only that port. The rules follow golang.org/x/net/http/httpproxy, which
 * the Go Piko uses.
 */
export function bypassesProxy(url: URL, noProxyList: string | undefined): boolean {
  if (noProxyList === undefined) return false
  const host = url.hostname.replace(/^\[|\]$/g, '').toLowerCase()
  const port = url.port === '' ? DEFAULT_PORTS[url.protocol] : url.port
  return noProxyList
    .split(',')
    .map((entry) => entry.trim().toLowerCase())
    .some((entry) => entry !== '' && matchesEntry(entry, host, port))
}

const DEFAULT_PORTS: Readonly<Record<string, string>> = {
  'http:': '80',
  'ws:': '80',
  'https:': '443',
  'wss:': '443',
}

function matchesEntry(entry: string, host: string, port: string | undefined): boolean {
  if (entry === '*') return true
  if (entry.includes('/')) return new CidrSet([entry]).includes(host)
  const [name, entryPort] = splitPort(entry)
  if (entryPort !== undefined && entryPort !== port) return false
  if (isIP(host) !== 0) return new CidrSet([name]).includes(host)
  const domain = name.replace(/^\*(?=\.)/, '')
  if (domain.startsWith('.')) return host.endsWith(domain)
  return host === domain || host.endsWith(`.${domain}`)
}

/** Splits `name:port` or `[::1]:port`. The port is optional. */
function splitPort(entry: string): [name: string, port: string | undefined] {
  const ipv6Match = /^\[(.*)\](?::(\d+))?$/.exec(entry)
  if (ipv6Match !== null) return [ipv6Match[1] as string, ipv6Match[2]]
  if (isIP(entry) === 6) return [entry, undefined]
  const match = /^(.*):(\d+)$/.exec(entry)
  return match === null ? [entry, undefined] : [match[1] as string, match[2]]
}
