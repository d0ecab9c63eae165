import { hash, randomBytes } from 'node:crypto'
import type { IncomingHttpHeaders } from 'node:http'

/** The only WebSocket protocol version (RFC 6455 §4.1). */
export const WEBSOCKET_VERSION = '13'

/**
 * The fixed GUID that is hashed with the client's key to compute Sec-WebSocket-Accept (RFC 6455
 * §1.3).
 */
const WEBSOCKET_GUID = '258EAFA5-E914-47DA-95CA-C5AB0DC85B11'

/** Matches a Sec-WebSocket-Key: 16 bytes in base64. */
const KEY_PATTERN = /^[+/0-9A-Za-z]{22}==$/

/** Generates a `Sec-WebSocket-Key`. It is not secret, but must be new for every handshake. */
export function generateHandshakeKey(): string {
  return randomBytes(16).toString('base64')
}

export function isHandshakeKey(text: string | undefined): text is string {
  return text !== undefined && KEY_PATTERN.test(text)
}

/** Computes the `Sec-WebSocket-Accept` value for a key. */
export function computeAcceptValue(key: string): string {
  return hash('sha1', `${key}${WEBSOCKET_GUID}`, 'base64')
}

/** Whether the headers request or confirm a WebSocket upgrade (RFC 6455 §4.2.1). */
export function upgradesToWebSocket(headers: IncomingHttpHeaders): boolean {
  return hasToken(headers.upgrade, 'websocket') && hasToken(headers.connection, 'upgrade')
}

function hasToken(list: string | undefined, expected: string): boolean {
  if (list === undefined) return false
  return list.split(',').some((token) => token.trim().toLowerCase() === expected)
}
