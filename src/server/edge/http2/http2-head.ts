import { randomBytes } from 'node:crypto'
import { fieldValue, withoutField, type Fields } from '../../../http/fields.ts'
import type { RequestHead } from '../../../http2/message.ts'
import type { ReceivedHead } from '../../../net/edge/client-request.ts'

/**
 * Gives the head of an HTTP/2 request the form of an HTTP/1.1 request (RFC 9113 §8.3). The core has
 * checked its syntax.
 */
export function readHttp2Head(received: RequestHead, hasBody: boolean): ReceivedHead {
  const { method, path: target = '', authority, protocol: upgrade } = received
  const host = fieldValue(received.fields, 'host')
  const fields = withOneCookie(
    host === undefined && authority !== undefined ? ['host', authority] : [],
    received.fields,
  )
  const error = errorOfHead(received, host)
  const head = { protocol: 'HTTP/2.0', method, target, fields, hasBody, error } as const
  return upgrade === undefined || error !== undefined ? head : webSocketHead(head, upgrade)
}

/**
 * The request as a WebSocket handshake of HTTP/1.1 (RFC 8441 §5). The core refuses `:protocol`
 * unless the node has announced that it takes it.
 */
function webSocketHead(head: ReceivedHead, upgrade: string): ReceivedHead {
  const key = randomBytes(16).toString('base64')
  const fields = [...withoutField(head.fields, 'sec-websocket-key'), 'sec-websocket-key', key]
  const error = errorOfWebSocket(head, upgrade)
  return { ...head, method: 'GET', fields, hasBody: false, error, upgrade }
}

/** The stream carries the other protocol, so the request has no body of its own. */
function errorOfWebSocket({ fields }: ReceivedHead, upgrade: string): string | undefined {
  if (upgrade !== 'websocket') return 'unsupported protocol'
  return fieldValue(fields, 'content-length') === undefined ? undefined : 'invalid content-length'
}

/** One Cookie may come as several fields, and is one again in HTTP/1.1 (RFC 9113 §8.2.3). */
function withOneCookie(fields: Fields, received: Readonly<Fields>): Fields {
  let cookie: string | undefined
  for (let i = 0; i < received.length; i += 2) {
    const name = received[i] as string
    const value = received[i + 1] as string
    if (name !== 'cookie') fields.push(name, value)
    else if (cookie === undefined) cookie = value
    else cookie += `; ${value}`
  }
  // An empty last part leaves a blank, with which no value may end.
  if (cookie !== undefined)
    fields.push('cookie', cookie.endsWith(' ') ? cookie.slice(0, -1) : cookie)
  return fields
}

function errorOfHead(head: RequestHead, host: string | undefined): string | undefined {
  const { scheme, authority } = head
  if (scheme !== 'http' && scheme !== 'https') return 'unsupported scheme'
  if (host === undefined || authority === undefined) return undefined
  return host.toLowerCase() === authority.toLowerCase() ? undefined : 'host and :authority differ'
}
