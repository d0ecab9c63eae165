import type { IncomingHttpHeaders } from 'node:http'
import type { Socket } from 'node:net'
import type { ClientTls } from '../net/tls/client-tls.ts'
import type { WebSocketTransport } from './transport.ts'
import { connectThroughProxy, proxyName } from '../net/outbound/http-proxy.ts'
import { environmentProxy, noProxyOf } from '../net/outbound/environment-proxy.ts'
import type { ProxyChoice } from '../net/outbound/environment-proxy.ts'
import { connectionBy, directConnection } from '../net/outbound/http-connection.ts'
import type { CreateConnection } from '../net/outbound/http-connection.ts'
import { bypassesProxy } from '../net/outbound/no-proxy.ts'
import { SocketDialer } from '../net/socket/socket-dialer.ts'
import { explainTlsFailure } from '../net/tls/explain-failure.ts'
import { DialError } from '../net/outbound/dial-error.ts'

/** The target of a dial, and its options. */
export interface DialTarget {
  /** http: and https: mean ws: and wss:. */
  readonly url: URL
  readonly headers: Readonly<Record<string, string>>
  /** The timeout of the whole handshake. */
  readonly timeoutMs: number
  /** For https: and wss:. By default, Node's own authorities and the system's are trusted. */
  readonly tls?: ClientTls | undefined
  /**
   * An http: or https: proxy to connect through, unless NO_PROXY contains the host. The default is
   * the proxy of the environment.
   */
  readonly proxyUrl?: URL | 'none' | undefined
  /** Remembers addresses that did not connect, for frequent dials. */
  readonly dialer?: SocketDialer | undefined
  /** Called with the fields of the server's 101, before the dial resolves. */
  readonly answered?: ((fields: IncomingHttpHeaders) => void) | undefined
  /** Called with the fields of any other response, before the dial rejects. */
  readonly refused?: ((fields: IncomingHttpHeaders) => void) | undefined
}

/** A dial in flight. */
export interface DialAttempt {
  /** Rejects with a DialError. */
  readonly opened: Promise<WebSocketTransport>
  /** Ends the attempt with this error, unless it has ended. */
  fail(error: DialError): void
}

/** The connection to a target, and its description for errors. */
export interface OutboundRoute {
  readonly connection: CreateConnection
  /** For example `http://piko:8001 through proxy squid:3128`. */
  readonly towards: () => string
}

/** The part of a target that determines the connection. */
export type RouteTarget = Pick<DialTarget, 'url' | 'tls' | 'proxyUrl' | 'dialer'>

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
export function networkError(
  { url, tls }: Pick<DialTarget, 'url' | 'tls'>,
  cause: Error,
  towards: string,
): DialError {
  if (cause instanceof DialError) return cause
  const failure = explainTlsFailure(cause, tls?.hasCertificate ?? false)
  const text = failure === undefined ? `no answer from ${towards}` : `${url.origin}: ${failure}`
  return new DialError('network', text, { cause })
}
