import type { RequestOptions } from 'node:http'
import { Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { toError } from '../../std/errors.ts'
import { ClientTls } from '../tls/client-tls.ts'
import type { SocketDialer } from '../socket/socket-dialer.ts'

/** A connection to the host of a URL. */
export interface ConnectionTarget {
  readonly url: URL
  readonly tls?: ClientTls | undefined
  readonly dialer: SocketDialer
  /** Cancels the attempt when the request is cancelled. */
  readonly signal: AbortSignal
}

/** Makes node:http and node:https use the dialer for one request. */
export type CreateConnection = Required<Pick<RequestOptions, 'createConnection'>>

/** A direct connection to the target. */
export function directConnection(target: ConnectionTarget): CreateConnection {
  const { url, dialer, signal } = target
  return {
    createConnection: (_options, created) => {
      const address = { host: hostOf(url), port: portOf(url) }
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
  return connectTls({ ...options, socket })
}

function isSecure(protocol: string): boolean {
  return protocol === 'https:' || protocol === 'wss:'
}
