import { isIP } from 'node:net'
import { CidrSet } from '../limits/cidr-set.ts'
import { bypassesProxy } from './no-proxy.ts'

/** The HTTP proxy to use. `variable` names the environment variable that set it, if any. */
export interface ProxyChoice {
  readonly url: URL
  readonly variable?: string
}

/** Names a proxy environment variable whose value is not a valid HTTP proxy URL. */
export interface UnusableProxy {
  readonly unusableReason: string
}

type Environment = Readonly<Record<string, string | undefined>>

/**
 * Selects the proxy for `url` from the environment: HTTPS_PROXY for https and wss, HTTP_PROXY for
 * http and ws, with ALL_PROXY as the fallback. Lowercase names work too. Returns undefined if none
 * is set, if NO_PROXY matches the host, or if the host is loopback.
 *
 * Uppercase HTTP_PROXY is ignored under CGI, where a client's `Proxy:` header can set it
 * (CVE-2016-5385). The rules follow golang.org/x/net/http/httpproxy, and curl for ALL_PROXY. An
 * ALL_PROXY that is not an HTTP proxy (such as socks5) is ignored.
 */
export function environmentProxy(
  url: URL,
  env: Environment,
): ProxyChoice | UnusableProxy | undefined {
  const isSecure = url.protocol === 'https:' || url.protocol === 'wss:'
  const schemeVariables = isSecure ? ['HTTPS_PROXY', 'https_proxy'] : ['HTTP_PROXY', 'http_proxy']
  const isCgi = (env['REQUEST_METHOD'] ?? '') !== ''
  const variableNames = schemeVariables.filter((name) => !(isCgi && name === 'HTTP_PROXY'))
  const variable = [...variableNames, 'ALL_PROXY', 'all_proxy'].find(
    (name) => (env[name] ?? '') !== '',
  )
  if (variable === undefined) return undefined
  if (isLoopbackHost(url) || bypassesProxy(url, getNoProxy(env))) return undefined
  const proxy = parseProxy(env[variable] as string)
  if (proxy !== undefined) return { url: proxy, variable }
  return schemeVariables.includes(variable) ? { unusableReason: variable } : undefined
}

/** Returns the NO_PROXY list from the environment. */
export function getNoProxy(env: Environment): string | undefined {
  return env['NO_PROXY'] || env['no_proxy']
}

/** Parses a proxy URL. The scheme is optional, as in `proxy:3128`. */
function parseProxy(value: string): URL | undefined {
  const text = /^[a-z][a-z0-9+.-]*:\/\//i.test(value) ? value : `http://${value}`
  const url = URL.canParse(text) ? new URL(text) : undefined
  return url?.protocol === 'http:' || url?.protocol === 'https:' ? url : undefined
}

function isLoopbackHost({ hostname }: URL): boolean {
  const host = hostname.replace(/^\[|\]$/g, '')
  if (isIP(host) === 0) return host === 'localhost' || host.endsWith('.localhost')
  return new CidrSet(['127.0.0.0/8', '::1']).includes(host)
}
