import { once } from 'node:events'
import type { Duplex } from 'node:stream'
import { connect, type ConnectionOptions, type TLSSocket } from 'node:tls'
import { describeError } from '#std/errors.ts'
import { PikoError } from './connect/piko-error.ts'

const HANDSHAKE_TIMEOUT_MS = 30_000

/** Starts a TLS client on a connection, and waits for the handshake. Rejects with a PikoError. */
export async function startTls(connection: Duplex, options: ConnectionOptions): Promise<TLSSocket> {
  // The TLS socket copies the application's `allowHalfOpen` here.
  const socket = connect({ ...options, socket: connection })
  // Node destroys a TLS socket, with its unread data, when the underlying stream closes. So that
  // stream stays open after the peer's FIN, until the TLS socket ends it.
  connection.allowHalfOpen = true
  const timer = setTimeout(() => socket.destroy(new Error('timed out')), HANDSHAKE_TIMEOUT_MS)
  try {
    await once(socket, 'secureConnect')
    return socket
  } catch (cause) {
    socket.destroy()
    if (cause instanceof PikoError) throw cause
    const text = `the TLS handshake with the service failed: ${describeError(cause)}`
    throw new PikoError('unreachable', text, { cause })
  } finally {
    clearTimeout(timer)
  }
}
