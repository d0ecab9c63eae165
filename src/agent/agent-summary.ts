import { shellWord } from '../std/shell-word.ts'
import type { ListenerConfig } from './settings.ts'

/** A listener in the summary. */
export interface SummaryListener {
  readonly config: Pick<ListenerConfig, 'endpointId' | 'addr' | 'protocol' | 'hosts'>
  readonly isConnected: boolean
  readonly nodes: readonly string[]
  /** The URL at which clients reach the endpoint, if the node knows it. */
  readonly publicUrl: string | undefined
}

/** More listeners than this are counted only. */
const SHOWN_MAX = 20

/** Agents know the upstream port only. If that is the default one, so is the proxy port. */
const UPSTREAM_PORT = '8001'
const PROXY_PORT = '8000'

/**
 * The summary of a connected agent for a terminal: which endpoint leads to which service, and how
 * clients reach it.
 *
 *     Connected to node n1.
 *
 *       my-endpoint → localhost:3000
 *         curl http://localhost:8000 -H 'x-piko-endpoint: my-endpoint'
 */
export function agentSummary(listeners: readonly SummaryListener[], connectUrl: string): string {
  const nodes = [...new Set(listeners.flatMap((listener) => listener.nodes))].sort()
  const shown = listeners.slice(0, SHOWN_MAX)
  const rest = listeners.length - shown.length
  return [
    '',
    `${connectionText(listeners, nodes)}.`,
    '',
    ...shown.flatMap((listener) => listenerLines(listener, connectUrl)),
    ...(rest > 0 ? [`  and ${rest} more endpoints`] : []),
    '',
    '',
  ].join('\n')
}

function connectionText(listeners: readonly SummaryListener[], nodes: readonly string[]): string {
  if (!listeners.some(({ isConnected }) => isConnected)) return 'Not connected yet'
  // The Go Piko does not name its nodes.
  if (nodes.length === 0) return 'Connected'
  return `Connected to ${nodes.length === 1 ? 'node' : 'the nodes'} ${nodes.join(', ')}`
}

function listenerLines(listener: SummaryListener, connectUrl: string): string[] {
  const { endpointId, addr } = listener.config
  const state = listener.isConnected ? '' : '   (not connected yet)'
  return [`  ${endpointId} → ${serviceText(addr)}${state}`, `    ${accessOf(listener, connectUrl)}`]
}

/** The address of a service as people read it. */
export function serviceText(addr: string): string {
  if (addr === '') return 'the targets of its allow-list'
  return /^\d+$/.test(addr) ? `localhost:${addr}` : addr
}

/** The URL or the command with which a client reaches the endpoint. */
export function accessOf(
  { config, publicUrl }: Pick<SummaryListener, 'config' | 'publicUrl'>,
  connectUrl: string,
): string {
  const { endpointId, protocol, hosts } = config
  if (protocol === 'tcp') return `piko forward tcp <port> ${shellWord(endpointId)}`
  if (protocol === 'network') {
    return `piko forward tcp <port> ${shellWord(endpointId)} --target <host:port>`
  }
  if (protocol === 'tls') {
    const host = hosts[0] ?? `${endpointId.toLowerCase()}.<domain of the nodes>`
    return `TLS connections to the proxy port for ${host}`
  }
  if (publicUrl !== undefined) {
    const [label] = new URL(publicUrl).hostname.split('.')
    if (label === endpointId.toLowerCase()) return publicUrl
  }
  const url = publicUrl ?? proxyUrlOf(new URL(connectUrl))
  return `curl ${url} -H ${shellWord(`x-piko-endpoint: ${endpointId}`)}`
}

function proxyUrlOf({ protocol: scheme, hostname, port }: URL): string {
  return `${scheme}//${hostname}:${port === UPSTREAM_PORT ? PROXY_PORT : '<proxy port>'}`
}
