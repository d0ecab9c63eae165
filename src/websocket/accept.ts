import type { IncomingMessage } from 'node:http'
import { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { replyBytes, type LocalReply } from '../net/http/local-reply.ts'
import { TurnShare } from '../net/loop/turn-share.ts'
import { closeGently } from '../net/socket/close-gently.ts'
import { assert } from '../std/assert.ts'
import type { MessageTransport } from './message-transport.ts'
import { acceptValue, isKey, upgradesToWebSocket, WEBSOCKET_VERSION } from './handshake.ts'
import { MESSAGE_BYTES_MAX, WebSocketTransport } from './transport.ts'

/** Additional headers for the handshake response. */
export type HandshakeFields = Readonly<Record<string, string>>

/** The connection of an upgrade request. */
export interface UpgradedSocket {
  readonly socket: Duplex
  /** Bytes that arrived after the request. */
  readonly head: Buffer
  readonly fields?: HandshakeFields
  /** The maximum size of a client message. */
  readonly messageBytesMax?: number
  /** The client's event-loop quota. Defaults to the quota for a tunnel. */
  readonly share?: TurnShare
}

/** A tunnel's time per event-loop iteration. It is higher, because a tunnel serves many clients. */
const TUNNEL_TURN_MS = 5

/** The parts of an upgrade request that the handshake reads. */
export type HandshakeRequest = Pick<IncomingMessage, 'method' | 'httpVersion' | 'headers'>

/**
 * Completes the handshake (RFC 6455 §4.2) and calls `onOpen`, which must start the transport. A
 * malformed request gets a 400, and an unsupported version a 426.
 */
export function acceptWebSocket(
  request: HandshakeRequest,
  { socket, head, fields = {}, messageBytesMax = MESSAGE_BYTES_MAX, share }: UpgradedSocket,
  opened: (transport: MessageTransport) => void,
): void {
  assert(socket instanceof Socket, 'a WebSocket requires a net.Socket')
  const key = handshakeKey(request)
  if (typeof key !== 'string') {
    // Ignore write errors: the peer may already have closed.
    socket.on('error', () => socket.destroy())
    socket.write(replyBytes({ ...key, fields: { ...key.fields, ...fields } }))
    return closeGently(socket)
  }
  // The client has already closed, so no further event would fire.
  if (!socket.readable || !socket.writable) return void socket.destroy()
  socket.write(
    'HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n' +
      `Sec-WebSocket-Accept: ${acceptValue(key)}\r\n${linesOf(fields)}\r\n`,
  )
  const turns = share ?? new TurnShare(TUNNEL_TURN_MS)
  opened(new WebSocketTransport(socket, head, 'server', { messageBytesMax, share: turns }))
}

function linesOf(fields: HandshakeFields): string {
  return Object.entries(fields)
    .map(([name, value]) => `${name}: ${value}\r\n`)
    .join('')
}

/**
 * Validates an opening handshake and returns its key, or an error response. Offered extensions and
 * subprotocols are ignored.
 */
function handshakeKey(request: HandshakeRequest): string | LocalReply {
  const { headers, method, httpVersion } = request
  const key = headers['sec-websocket-key']
  if (method !== 'GET') return refusal(400, 'a websocket is opened with GET')
  if (httpVersion !== '1.1') return refusal(400, 'a websocket needs HTTP/1.1')
  if (!upgradesToWebSocket(headers)) return refusal(400, 'upgrade is not to websocket')
  if (headers['sec-websocket-version'] !== WEBSOCKET_VERSION) {
    return refusal(426, `websocket version must be ${WEBSOCKET_VERSION}`)
  }
  return isKey(key) ? key : refusal(400, 'sec-websocket-key is missing or malformed')
}

/**
 * Returns the error response that `acceptWebSocket` would send, for callers that need it up front.
 */
export function handshakeRefusal(request: HandshakeRequest): LocalReply | undefined {
  const key = handshakeKey(request)
  return typeof key === 'string' ? undefined : key
}

function refusal(status: 400 | 426, error: string): LocalReply {
  return { status, error, kind: 'request', fields: { 'Sec-WebSocket-Version': WEBSOCKET_VERSION } }
}
