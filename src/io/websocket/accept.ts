import type { IncomingMessage } from 'node:http'
import { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { serializeReply, type LocalReply } from '../net/http/local-reply.ts'
import { LoopQuota } from '../net/loop/loop-quota.ts'
import { closeGracefully } from '../net/socket/close-gracefully.ts'
import { assert } from '#std/assert.ts'
import type { MessageTransport } from './message-transport.ts'
import {
  computeAcceptValue,
  isHandshakeKey,
  upgradesToWebSocket,
  WEBSOCKET_VERSION,
} from './handshake.ts'
import { MESSAGE_BYTES_MAX, WebSocketTransport } from './transport.ts'

/** Additional headers for the handshake response. */
export type HandshakeHeaders = Readonly<Record<string, string>>

/** The connection of an upgrade request. */
export interface UpgradedSocket {
  readonly socket: Duplex
  /** Bytes that arrived after the request. */
  readonly head: Buffer
  readonly headers?: HandshakeHeaders
  /** The maximum size of a client message. */
  readonly messageBytesMax?: number
  /** Limits the client's share of each event-loop iteration. Defaults to the quota for a tunnel. */
  readonly quota?: LoopQuota
}

/**
 * A tunnel's CPU time quota per event-loop iteration. It is higher than a client's quota, because a
 * tunnel serves many clients.
 */
const TUNNEL_CPU_QUOTA_MS = 5

/** The parts of an upgrade request that the handshake reads. */
export type HandshakeRequest = Pick<IncomingMessage, 'method' | 'httpVersion' | 'headers'>

/**
 * Completes the handshake (RFC 6455 §4.2) and calls `onOpen`, which must start the transport. A
 * malformed request gets a 400, and an unsupported version a 426.
 */
export function acceptWebSocket(
  request: HandshakeRequest,
  { socket, head, headers = {}, messageBytesMax = MESSAGE_BYTES_MAX, quota }: UpgradedSocket,
  onOpen: (transport: MessageTransport) => void,
): void {
  assert(socket instanceof Socket, 'a WebSocket requires a net.Socket')
  const key = parseHandshakeKey(request)
  if (typeof key !== 'string') {
    // Ignore write errors: the peer may already have closed.
    socket.on('error', () => socket.destroy())
    socket.write(serializeReply({ ...key, headers: { ...key.headers, ...headers } }))
    return closeGracefully(socket)
  }
  // Destroy a socket that the client has already closed, because no later event would clean it up.
  if (!socket.readable || !socket.writable) return void socket.destroy()
  socket.write(
    'HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n' +
      `Sec-WebSocket-Accept: ${computeAcceptValue(key)}\r\n${formatHeaderLines(headers)}\r\n`,
  )
  const effectiveQuota = quota ?? new LoopQuota(TUNNEL_CPU_QUOTA_MS)
  onOpen(new WebSocketTransport(socket, head, 'server', { messageBytesMax, quota: effectiveQuota }))
}

function formatHeaderLines(headers: HandshakeHeaders): string {
  return Object.entries(headers)
    .map(([name, value]) => `${name}: ${value}\r\n`)
    .join('')
}

/**
 * Validates an opening handshake and returns its key, or an error response. Offered extensions and
 * subprotocols are ignored.
 */
function parseHandshakeKey(request: HandshakeRequest): string | LocalReply {
  const { headers, method, httpVersion } = request
  const key = headers['sec-websocket-key']
  if (method !== 'GET') return handshakeErrorReply(400, 'a websocket is opened with GET')
  if (httpVersion !== '1.1') return handshakeErrorReply(400, 'a websocket needs HTTP/1.1')
  if (!upgradesToWebSocket(headers)) return handshakeErrorReply(400, 'upgrade is not to websocket')
  if (headers['sec-websocket-version'] !== WEBSOCKET_VERSION) {
    return handshakeErrorReply(426, `websocket version must be ${WEBSOCKET_VERSION}`)
  }
  return isHandshakeKey(key)
    ? key
    : handshakeErrorReply(400, 'sec-websocket-key is missing or malformed')
}

/**
 * Validates a WebSocket handshake without accepting it. Returns the error response if it is
 * invalid.
 */
export function validateHandshake(request: HandshakeRequest): LocalReply | undefined {
  const key = parseHandshakeKey(request)
  return typeof key === 'string' ? undefined : key
}

function handshakeErrorReply(status: 400 | 426, error: string): LocalReply {
  return { status, error, kind: 'request', headers: { 'Sec-WebSocket-Version': WEBSOCKET_VERSION } }
}
