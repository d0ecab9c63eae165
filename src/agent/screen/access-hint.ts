import { isHostLabel } from '#std/host-label.ts'
import { isReachableAtLocalhost } from '#std/host-port.ts'
import { shellQuote } from '#std/shell-quote.ts'
import type { ListenerConfig } from '../settings.ts'

interface HintedListener {
  readonly config: Pick<ListenerConfig, 'endpointId' | 'protocol' | 'hosts'>
  /** The URL of the endpoint or of the proxy port, if the node reported one. */
  readonly publicUrl: string | undefined
}

/**
 * Default ports. The agent knows only the upstream port. If that port is the default, the hint
 * assumes that the proxy port is the default too.
 */
const UPSTREAM_PORT = '8001'
const PROXY_PORT = '8000'

/** Formats a service address for display. */
export function formatServiceAddress(addr: string): string {
  if (addr === '') return 'the targets in its allowlist'
  return /^\d+$/.test(addr) ? `localhost:${addr}` : addr
}

/** Returns the URL or command that a client uses to reach the endpoint. */
export function formatAccessHint(
  { config, publicUrl }: HintedListener,
  connectUrl: string,
): string {
  const { endpointId, protocol, hosts } = config
  if (protocol === 'tcp') return `piko forward tcp <port> ${shellQuote(endpointId)}`
  if (protocol === 'network') {
    return `piko forward tcp <port> ${shellQuote(endpointId)} --target <host:port>`
  }
  if (protocol === 'tls') {
    const host = hosts[0] ?? `${endpointId.toLowerCase()}.<cluster domain>`
    return `TLS connections to the proxy port for ${host}`
  }
  const endpointUrl = findEndpointUrl(endpointId, publicUrl)
  if (endpointUrl !== undefined) return endpointUrl
  const url = publicUrl ?? guessProxyUrl(new URL(connectUrl))
  return `curl ${url} -H ${shellQuote(`x-piko-endpoint: ${endpointId}`)}`
}

/** Returns a URL that a browser can open, or undefined if clients need the endpoint header. */
export function findEndpointUrl(
  endpointId: string,
  publicUrl: string | undefined,
): string | undefined {
  if (publicUrl === undefined || !URL.canParse(publicUrl)) return undefined
  const url = new URL(publicUrl)
  if (url.hostname.split('.')[0] === endpointId.toLowerCase()) return publicUrl
  const isLocal =
    url.protocol === 'http:' && isReachableAtLocalhost(url.hostname.replaceAll(/[[\]]/g, ''))
  if (!isLocal || !isHostLabel(endpointId)) return undefined
  // Browsers and curl resolve every subdomain of localhost to the loopback address.
  url.hostname = `${endpointId}.localhost`
  return url.origin
}

function guessProxyUrl({ protocol: scheme, hostname, port }: URL): string {
  return `${scheme}//${hostname}:${port === UPSTREAM_PORT ? PROXY_PORT : '<proxy port>'}`
}
