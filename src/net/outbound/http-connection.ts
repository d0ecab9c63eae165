import { request, type ClientRequest, type RequestOptions } from 'node:http'
import { Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { urlToHttpOptions } from 'node:url'
import { toError } from '../../std/errors.ts'
import { VERSION } from '../../std/version.ts'
import { ClientTls } from '../tls/client-tls.ts'
import { newTlsConnection } from '../tls/new-tls-connection.ts'
import type { SocketDialer } from '../socket/socket-dialer.ts'

/** A connection to the host of a URL. */
export interface ConnectionTarget {
  readonly url: URL
  readonly tls?: ClientTls | undefined
  readonly socketPath?: string | undefined
  readonly dialer: SocketDialer
  /** Cancels the attempt when the request is cancelled. */
  readonly signal: AbortSignal
}

/** Makes node:http use the dialer for one request. */
export type CreateConnection = Required<Pick<RequestOptions, 'createConnection'>>

/**
 * Begins a request for `url`, which the caller ends. Requests, WebSocket handshakes and CONNECTs to
 * proxies all begin here. TLS is a part of the connection, so node:http serves every scheme.
 */
export function beginRequest(url: URL, options: RequestOptions & CreateConnection): ClientRequest {
  // Without an agent node:http knows no default port, and would write `Host: name:80` for https.
  const defaultPort = isSecure(url.protocol) ? 443 : 80
  const begun = request({ ...urlToHttpOptions(url), protocol: 'http:', defaultPort, ...options })
  // Firewalls of web applications refuse requests without it (RFC 9110 §10.1.5).
  if (!begun.hasHeader('user-agent')) begun.setHeader('User-Agent', `piko/${VERSION}`)
  return begun
}

/** A direct connection to the target. */
export function directConnection(target: ConnectionTarget): CreateConnection {
  const { url, socketPath: path, dialer, signal } = target
  return {
    createConnection: (_options, created) => {
      const address = path === undefined ? { host: hostOf(url), port: portOf(url) } : { path }
      const cancel = dialer.dial(address, { noDelay: true }, (outcome) => {
        signal.removeEventListener('abort', abort)
        if (outcome instanceof Socket) created(null, secured(outcome, target))
        else created(outcome, new Socket())
      })
      // A destroyed request reports its error only after it gets a connection or an error.
      const abort = (): void => {
        cancel()
        created(toError(signal.reason), new Socket())
      }
      signal.addEventListener('abort', abort, { once: true })
      return undefined
    },
  }
}

/** A connection that the caller opens, for example through a proxy. */
export function connectionBy(
  open: () => Promise<Socket>,
  target: Pick<ConnectionTarget, 'url' | 'tls'>,
): CreateConnection {
  return {
    createConnection: (_options, created) => {
      open().then(
        (socket) => created(null, secured(socket, target)),
        (error: unknown) => created(toError(error), new Socket()),
      )
      return undefined
    },
  }
}

export function portOf({ protocol, port }: URL): number {
  if (port !== '') return Number(port)
  return isSecure(protocol) ? 443 : 80
}

function hostOf({ hostname }: URL): string {
  return hostname.replace(/^\[|\]$/g, '')
}

function secured(socket: Socket, { url, tls }: Pick<ConnectionTarget, 'url' | 'tls'>): Socket {
  if (!isSecure(url.protocol)) return socket
  const options = (tls ?? new ClientTls()).connectOptions(hostOf(url))
  return newTlsConnection(connectTls({ ...options, socket }))
}

function isSecure(protocol: string): boolean {
  return protocol === 'https:' || protocol === 'wss:'
}
