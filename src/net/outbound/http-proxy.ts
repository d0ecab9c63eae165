import { Socket } from 'node:net'
import { unescape } from 'node:querystring'
import { assert } from '../../std/assert.ts'
import type { ProxyChoice } from './environment-proxy.ts'
import { beginRequest, directConnection, portOf } from './http-connection.ts'
import type { SocketDialer } from '../socket/socket-dialer.ts'
import { DialError } from './dial-error.ts'

export interface ProxyDial {
  readonly dialer: SocketDialer
  /** Ends the attempt. */
  readonly signal: AbortSignal
}

/**
 * Asks a proxy for a connection, and returns the socket, which then leads to the target. Rejects
 * with a DialError without credentials.
 */
export async function connectThroughProxy(
  proxy: ProxyChoice,
  target: URL,
  { dialer, signal }: ProxyDial,
): Promise<Socket> {
  const { url: proxyUrl } = proxy
  const authority = authorityOf(target)
  // The credentials of the URL are for the proxy, so they belong in another field.
  const request = beginRequest(new URL(proxyUrl.origin), {
    method: 'CONNECT',
    path: authority,
    headers: { Host: authority, ...credentials(proxyUrl) },
    ...directConnection({ url: proxyUrl, dialer, signal }),
    signal,
  })
  return new Promise((resolve, reject) => {
    request.once('connect', ({ statusCode = 0, statusMessage }, socket, head) => {
      assert(socket instanceof Socket, 'node:http connects sockets')
      if (statusCode >= 200 && statusCode < 300) {
        // Bytes after the response belong to the target.
        if (head.length > 0) socket.unshift(head)
        return resolve(socket)
      }
      socket.destroy()
      const message = `${proxyName(proxy)}: ${statusCode}: ${statusMessage}`
      return reject(new DialError('proxy', message, { status: statusCode }))
    })
    request.on('error', (cause) => {
      reject(new DialError('network', `no answer from ${proxyName(proxy)}`, { cause }))
    })
    request.end()
  })
}

/** `proxy squid:3128 (HTTPS_PROXY)`: without credentials, and with the variable that names it. */
export function proxyName({ url, variable }: ProxyChoice): string {
  return `proxy ${url.host}${variable === undefined ? '' : ` (${variable})`}`
}

/** CONNECT needs the port, even if it is the default of the scheme (RFC 9110 §9.3.6). */
function authorityOf(url: URL): string {
  return `${url.hostname}:${portOf(url)}`
}

/** RFC 7617 §2. User and password are percent-encoded in a URL; a lone `%` stays. */
function credentials({ username, password }: URL): Record<string, string> {
  if (username === '' && password === '') return {}
  const pair = `${unescape(username)}:${unescape(password)}`
  return { 'Proxy-Authorization': `Basic ${Buffer.from(pair).toString('base64')}` }
}
