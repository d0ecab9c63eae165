import { randomBytes } from 'node:crypto'
import { isAllOfClass, TEXT, TOKEN } from '../../../http/characters.ts'
import { fieldValue, withoutField, type Fields } from '../../../http/fields.ts'
import type { ReceivedHead } from '../../../net/edge/client-request.ts'

/** Fields of HTTP/1.1 connections, which make an HTTP/2 request malformed (RFC 9113 §8.2.2). */
const CONNECTION_FIELDS: ReadonlySet<string> = new Set([
  'connection',
  'keep-alive',
  'proxy-connection',
  'transfer-encoding',
  'upgrade',
])

const PSEUDO_FIELDS = [':method', ':scheme', ':authority', ':path', ':protocol'] as const
type PseudoField = (typeof PSEUDO_FIELDS)[number]

/** The parts of a head, while it is read. */
interface HeadParts {
  readonly pseudo: Partial<Record<PseudoField, string>>
  readonly fields: Fields
  error: string | undefined
}

/**
 * Reads the head of an HTTP/2 request into the form of an HTTP/1.1 request (RFC 9113 §8.3). nghttp2
 * refuses most malformed heads before. Everything is checked here again, since the head is written
 * as HTTP/1.1 to the service. `received` has names and values in turn, pseudo-fields included.
 */
export function readHttp2Head(received: Readonly<Fields>, hasBody: boolean): ReceivedHead {
  const parts = partsOf(received)
  const { pseudo, fields } = parts
  const { ':method': method = '', ':path': target = '', ':authority': authority } = pseudo
  const error = parts.error ?? errorOfHead(pseudo, fields)
  if (authority !== undefined && fieldValue(fields, 'host') === undefined) {
    fields.unshift('host', authority)
  }
  const { ':protocol': upgrade } = pseudo
  const head = { protocol: 'HTTP/2.0', method, target, fields, hasBody, error } as const
  return upgrade === undefined || error !== undefined ? head : webSocketHead(head, upgrade)
}

/**
 * The request as a WebSocket handshake of HTTP/1.1 (RFC 8441 §5). nghttp2 refuses `:protocol`
 * unless the node has announced that it takes it.
 */
function webSocketHead(head: ReceivedHead, upgrade: string): ReceivedHead {
  const key = randomBytes(16).toString('base64')
  const fields = [...withoutField(head.fields, 'sec-websocket-key'), 'sec-websocket-key', key]
  const error = errorOfWebSocket(head, upgrade)
  return { ...head, method: 'GET', fields, hasBody: false, error, upgrade }
}

/** The stream carries the other protocol, so the request has no body of its own. */
function errorOfWebSocket({ method, fields }: ReceivedHead, upgrade: string): string | undefined {
  if (method !== 'CONNECT') return ':protocol needs CONNECT'
  if (upgrade !== 'websocket') return 'unsupported protocol'
  return fieldValue(fields, 'content-length') === undefined ? undefined : 'invalid content-length'
}

function partsOf(received: Readonly<Fields>): HeadParts {
  const parts: HeadParts = { pseudo: {}, fields: [], error: undefined }
  const cookies: string[] = []
  for (let i = 0; i < received.length; i += 2) {
    const name = received[i] as string
    const value = received[i + 1] as string
    if (name.startsWith(':')) {
      if (!isPseudoField(name)) parts.error ??= 'unknown pseudo-field'
      else if (parts.pseudo[name] === undefined) parts.pseudo[name] = value
      else parts.error ??= `more than one ${name}`
      continue
    }
    parts.error ??= errorOfField(name, value)
    // One Cookie may come as several fields, and is one again in HTTP/1.1 (RFC 9113 §8.2.3).
    if (name === 'cookie') cookies.push(value)
    else parts.fields.push(name, value)
  }
  if (cookies.length > 0) parts.fields.push('cookie', cookies.join('; '))
  return parts
}

function errorOfField(name: string, value: string): string | undefined {
  if (name === '' || !isAllOfClass(name, TOKEN) || !isAllOfClass(value, TEXT)) {
    return 'invalid header field'
  }
  return CONNECTION_FIELDS.has(name) ? `${name} is not allowed in HTTP/2` : undefined
}

function errorOfHead(pseudo: HeadParts['pseudo'], fields: Fields): string | undefined {
  const { ':method': method = '', ':path': target = '', ':scheme': scheme } = pseudo
  if (method === '' || !isAllOfClass(method, TOKEN)) return 'invalid method'
  if (scheme !== 'http' && scheme !== 'https') return 'unsupported scheme'
  if (!target.startsWith('/') && target !== '*') return 'invalid target'
  const host = fieldValue(fields, 'host') ?? pseudo[':authority']
  const authority = pseudo[':authority'] ?? host
  return host?.toLowerCase() === authority?.toLowerCase() ? undefined : 'host and :authority differ'
}

function isPseudoField(name: string): name is PseudoField {
  return (PSEUDO_FIELDS as readonly string[]).includes(name)
}
