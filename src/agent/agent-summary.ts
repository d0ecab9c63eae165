import { shellQuote } from '../std/shell-quote.ts'
import type { ListenerConfig } from './settings.ts'

/** A listener as shown in the startup summary. */
export interface SummaryListener {
  readonly config: Pick<ListenerConfig, 'endpointId' | 'addr' | 'protocol' | 'hosts'>
  readonly isConnected: boolean
  readonly nodes: readonly string[]
  /** The URL that clients use to reach the endpoint, if the node knows it. */
  readonly publicUrl: string | undefined
}

/** Maximum number of listeners shown in the summary. Any others appear only as a count. */
const SHOWN_LISTENERS_MAX = 20

/**
 * Default ports. The agent knows only the upstream port. If that port is the default, the summary
 * assumes that the proxy port is the default too.
 */
const UPSTREAM_PORT = '8001'
const PROXY_PORT = '8000'

/**
 * Formats the agent's startup summary for a terminal: which service each endpoint forwards to, and
 * how clients reach the endpoint.
 *
 *     Connected to node n1.
 *
 *       my-endpoint → localhost:3000
 *         curl http://localhost:8000 -H 'x-piko-endpoint: my-endpoint'
 */
export function formatAgentSummary(
  listeners: readonly SummaryListener[],
  connectUrl: string,
): string {
  const nodes = [...new Set(listeners.flatMap((listener) => listener.nodes))].sort()
  const shownListeners = listeners.slice(0, SHOWN_LISTENERS_MAX)
  const hiddenCount = listeners.length - shownListeners.length
  return [
    '',
    `${formatConnectionStatus(listeners, nodes)}.`,
    '',
    ...shownListeners.flatMap((listener) => formatListenerLines(listener, connectUrl)),
    ...(hiddenCount > 0 ? [`  and ${hiddenCount} more endpoints`] : []),
    '',
    '',
  ].join('\n')
}

function formatConnectionStatus(
  listeners: readonly SummaryListener[],
  nodes: readonly string[],
): string {
  if (!listeners.some(({ isConnected }) => isConnected)) return 'Not connected yet'
  // The Go Piko does not report node IDs.
  if (nodes.length === 0) return 'Connected'
  return `Connected to ${nodes.length === 1 ? 'node' : 'nodes'} ${nodes.join(', ')}`
}

function formatListenerLines(listener: SummaryListener, connectUrl: string): string[] {
  const { endpointId, addr } = listener.config
  const statusSuffix = listener.isConnected ? '' : '   (not connected yet)'
  return [
    `  ${endpointId} → ${formatServiceAddress(addr)}${statusSuffix}`,
    `    ${formatAccessHint(listener, connectUrl)}`,
  ]
}

/** Formats a service address for display. */
export function formatServiceAddress(addr: string): string {
  if (addr === '') return 'the targets in its allowlist'
  return /^\d+$/.test(addr) ? `localhost:${addr}` : addr
}

/** Returns the URL or command that a client uses to reach the endpoint. */
export function formatAccessHint(
  { config, publicUrl }: Pick<SummaryListener, 'config' | 'publicUrl'>,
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
  if (publicUrl !== undefined) {
    const [label] = new URL(publicUrl).hostname.split('.')
    if (label === endpointId.toLowerCase()) return publicUrl
  }
  const url = publicUrl ?? guessProxyUrl(new URL(connectUrl))
  return `curl ${url} -H ${shellQuote(`x-piko-endpoint: ${endpointId}`)}`
}

function guessProxyUrl({ protocol: scheme, hostname, port }: URL): string {
  return `${scheme}//${hostname}:${port === UPSTREAM_PORT ? PROXY_PORT : '<proxy port>'}`
}
