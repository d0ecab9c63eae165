import type { Socket } from 'node:net'
import { SocketDialer } from '../socket/socket-dialer.ts'
import type { ClientTls } from '../tls/client-tls.ts'
import { explainTlsFailure } from '../tls/explain-failure.ts'
import { DialError } from './dial-error.ts'
import { environmentProxy, noProxyOf, type ProxyChoice } from './environment-proxy.ts'
import { connectionBy, directConnection, type CreateConnection } from './http-connection.ts'
import { connectThroughProxy, proxyName } from './http-proxy.ts'
import { bypassesProxy } from './no-proxy.ts'

/** A host, and how to reach it. */
export interface RouteTarget {
  readonly url: URL
  /** For https: and wss:. By default, Node's own authorities and the system's are trusted. */
  readonly tls?: ClientTls | undefined
  /**
   * An http: or https: proxy to connect through, unless NO_PROXY contains the host. The default is
   * the proxy of the environment.
   */
  readonly proxyUrl?: URL | 'none' | undefined
  /** A Unix socket that a connection without a proxy leads to, in place of the URL's host. */
  readonly socketPath?: string | undefined
  /** Remembers addresses that did not connect, for frequent dials. */
  readonly dialer?: SocketDialer | undefined
}

/** The connection to a target, and its description for errors. */
export interface OutboundRoute {
  readonly connection: CreateConnection
  /** For example `http://piko:8001 through proxy squid:3128`. */
  readonly towards: () => string
}

/**
 * The connection for a request: through the proxy of the target or of the environment, or direct.
 * Throws a DialError if the environment's proxy is invalid.
 */
export function routeTo(target: RouteTarget, signal: AbortSignal): OutboundRoute {
  const { url, dialer = new SocketDialer() } = target
  const proxy = proxyFor(target)
  if (proxy === undefined) {
    const connection = directConnection({ ...target, dialer, signal })
    return { connection, towards: () => url.origin }
  }
  const name = proxyName(proxy)
  let isThrough = false
  const open = async (): Promise<Socket> => {
    const socket = await connectThroughProxy(proxy, url, { dialer, signal })
    isThrough = true
    return socket
  }
  const towards = (): string => (isThrough ? `${url.origin} through ${name}` : name)
  return { connection: connectionBy(open, target), towards }
}

/** The HTTP proxy to the target. Throws a DialError when the environment names an unusable one. */
export function proxyFor({ url, proxyUrl }: RouteTarget): ProxyChoice | undefined {
  if (proxyUrl === 'none') return undefined
  if (proxyUrl !== undefined) {
    return bypassesProxy(url, noProxyOf(process.env)) ? undefined : { url: proxyUrl }
  }
  const choice = environmentProxy(url, process.env)
  if (choice !== undefined && 'unusable' in choice) {
    throw new DialError('proxy', `${choice.unusable} is not the address of an HTTP proxy`)
  }
  return choice
}

/**
 * The error of a dial without a response. It explains TLS failures. A proxy's error is already a
 * DialError.
 */
export function networkError({ url, tls }: RouteTarget, cause: Error, towards: string): DialError {
  if (cause instanceof DialError) return cause
  const failure = explainTlsFailure(cause, tls?.hasCertificate ?? false)
  const text = failure === undefined ? `no answer from ${towards}` : `${url.origin}: ${failure}`
  return new DialError('network', text, { cause })
}
