import { isIP } from 'node:net'
import { bypassesProxy, isInNetwork } from './no-proxy.ts'

/** An HTTP proxy, and the environment variable that names it; no variable if a setting does. */
export interface ProxyChoice {
  readonly url: URL
  readonly variable?: string
}

/** The variable that names a proxy, if its value is not the address of an HTTP proxy. */
export interface UnusableProxy {
  readonly unusable: string
}

type Environment = Readonly<Record<string, string | undefined>>

/**
 * The proxy of the environment for connections to `url`: HTTPS_PROXY for https and wss, HTTP_PROXY
 * for http and ws, else ALL_PROXY; each in lower case, too. Undefined if there is none, if NO_PROXY
 * contains the host, and for this machine. HTTP_PROXY in capitals is ignored under CGI, where a
 * client's `Proxy:` field sets it (CVE-2016-5385). The rules are those of
 * golang.org/x/net/http/httpproxy, and for ALL_PROXY those of curl. An ALL_PROXY that is not an
 * HTTP proxy (socks5) is ignored.
 */
export function environmentProxy(
  url: URL,
  env: Environment,
): ProxyChoice | UnusableProxy | undefined {
  if (isThisMachine(url) || bypassesProxy(url, noProxyOf(env))) return undefined
  const isSecure = url.protocol === 'https:' || url.protocol === 'wss:'
  const own = isSecure ? ['HTTPS_PROXY', 'https_proxy'] : ['HTTP_PROXY', 'http_proxy']
  const isCgi = (env['REQUEST_METHOD'] ?? '') !== ''
  const names = own.filter((name) => !(isCgi && name === 'HTTP_PROXY'))
  const variable = [...names, 'ALL_PROXY', 'all_proxy'].find((name) => (env[name] ?? '') !== '')
  if (variable === undefined) return undefined
  const proxy = parseProxy(env[variable] as string)
  if (proxy !== undefined) return { url: proxy, variable }
  return own.includes(variable) ? { unusable: variable } : undefined
}

/** The environment's list of hosts that are reached without a proxy. */
export function noProxyOf(env: Environment): string | undefined {
  return env['NO_PROXY'] || env['no_proxy']
}

/** Accepts an address without a scheme: `proxy:3128`. */
function parseProxy(value: string): URL | undefined {
  const text = /^[a-z][a-z0-9+.-]*:\/\//i.test(value) ? value : `http://${value}`
  const url = URL.canParse(text) ? new URL(text) : undefined
  return url?.protocol === 'http:' || url?.protocol === 'https:' ? url : undefined
}

function isThisMachine({ hostname }: URL): boolean {
  const host = hostname.replace(/^\[|\]$/g, '')
  if (isIP(host) === 0) return host === 'localhost' || host.endsWith('.localhost')
  return isInNetwork(host, '127.0.0.0/8') || isInNetwork(host, '::1/128')
}
