import { request as httpRequest } from 'node:http'
import type { IncomingMessage } from 'node:http'
import type { HostPort } from '#std/host-port.ts'
import { bodyOf } from '../http/http-client.ts'

/** The response to a client that may not be authorized. */
export interface AccessResult {
  readonly status: number
  readonly type: string | undefined
  readonly retryAfter: string | undefined
  readonly body: string
}

export interface AccessAttempt {
  readonly path?: string
  readonly fields?: Readonly<Record<string, string>>
  /** Requests a WebSocket, which is closed at once if it is accepted. */
  readonly upgrade?: boolean
  /** The loopback address of the client. */
  readonly from?: string
}

const UPGRADE = {
  connection: 'Upgrade',
  upgrade: 'websocket',
  'sec-websocket-version': '13',
  'sec-websocket-key': 'dGhlIHNhbXBsZSBub25jZQ==',
}

/** Sends a request on a new connection. */
export async function tryAccess(
  { port }: HostPort,
  { path = '/', fields = {}, upgrade = false, from = '127.0.0.1' }: AccessAttempt,
): Promise<AccessResult> {
  const headers = { ...fields, ...(upgrade && UPGRADE) }
  const request = httpRequest({
    host: '127.0.0.1',
    localAddress: from,
    port,
    path,
    headers,
    agent: false,
  })
  const answered = new Promise<IncomingMessage>((resolve, reject) => {
    request.on('error', reject)
    request.on('response', resolve)
    request.on('upgrade', (response, socket) => {
      socket.destroy()
      resolve(response)
    })
  })
  request.end()
  const response = await answered
  const { statusCode: status = 0, headers: received } = response
  const body = status === 101 ? '' : (await bodyOf(response)).toString()
  return { status, type: received['content-type'], retryAfter: received['retry-after'], body }
}
