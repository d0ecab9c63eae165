import type { Socket } from 'node:net'
import { PikoError } from '#sdk/connect/piko-error.ts'
import type { ProxyRequest } from '#sdk/forwarded-port.ts'
import { closeGracefully } from '#io/net/socket/close-gracefully.ts'
import { readFirstBytes } from '#io/net/socket/first-bytes.ts'
import { describeError } from '#std/errors.ts'
import { type ProxyHandshake, readProxyHandshake, SOCKS_NO_AUTH_REPLY } from './proxy-handshake.ts'

/** Timeout for the client to send its proxy request. */
const HANDSHAKE_TIMEOUT_MS = 10_000

/** How long a rejected client may keep sending before its connection is closed. */
const LINGER_MS = 500

/**
 * Reads the SOCKS5 or CONNECT request of a `piko forward socks` client. Any bytes after the request
 * remain unread in the socket. If the request is rejected or times out, closes the connection and
 * returns undefined.
 */
export async function readProxyRequest(socket: Socket): Promise<ProxyRequest | undefined> {
  const handshake = await readHandshake(socket)
  if (handshake.kind !== 'request') {
    if (handshake.kind === 'refusal') socket.write(handshake.bytes)
    closeGracefully(socket, LINGER_MS)
    return undefined
  }
  const { target, rawHost, byteLength, reply } = handshake
  socket.read(byteLength)
  return {
    target,
    rawHost,
    onOpened: () => void socket.write(reply(200)),
    onRejected: (error) => {
      socket.write(reply(toProxyStatus(error), describeError(error)))
      closeGracefully(socket, LINGER_MS)
    },
  }
}

async function readHandshake(socket: Socket): Promise<ProxyHandshake> {
  let bytes = Buffer.alloc(0)
  let handshake: ProxyHandshake = { kind: 'more' }
  const onChunk = (chunk: Buffer): boolean => {
    const hadGreeting = handshake.isGreeted === true
    bytes = Buffer.concat([bytes, chunk])
    handshake = readProxyHandshake(bytes)
    if (handshake.isGreeted === true && !hadGreeting) socket.write(SOCKS_NO_AUTH_REPLY)
    return handshake.kind !== 'more'
  }
  return new Promise((resolve) => {
    readFirstBytes(socket, {
      onChunk,
      timeoutMs: HANDSHAKE_TIMEOUT_MS,
      done: () => resolve(handshake),
    })
  })
}

/**
 * Maps a dial error to the HTTP status for the proxy client. Only Piko's error statuses are passed
 * through. Anything else becomes 503, so that a 200 from a non-Piko server is never reported as
 * success.
 */
function toProxyStatus(error: unknown): number {
  const status = error instanceof PikoError ? (error.status ?? 0) : 0
  return [401, 403, 429, 502, 504].includes(status) ? status : 503
}
