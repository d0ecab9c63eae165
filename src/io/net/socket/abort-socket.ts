import type { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { errorCode } from '#std/errors.ts'
import { getUnderlyingSocket } from './underlying-socket.ts'

/**
 * Resets a connection (RST), so that the peer cannot mistake it for a clean close. For TLS, the
 * underlying TCP socket is reset. If that socket is not accessible, the peer can still detect the
 * abort from the missing close_notify (RFC 8446 §6.1).
 */
export function abortSocket(socket: Socket): void {
  if (socket instanceof TLSSocket) {
    const tcpSocket = getUnderlyingSocket(socket)
    // A TLS shutdown does not show on the TCP socket. close_notify has been sent by then.
    if (tcpSocket !== undefined && !isShuttingDown(socket)) resetSocket(tcpSocket)
    socket.destroy()
  } else {
    resetSocket(socket)
  }
}

function resetSocket(socket: Socket): void {
  if (socket.connecting) socket.destroy()
  else if (isShuttingDown(socket)) socket.once('finish', () => resetNow(socket))
  else resetNow(socket)
}

function resetNow(socket: Socket): void {
  try {
    socket.resetAndDestroy()
  } catch (error) {
    // Unix sockets cannot be reset.
    if (errorCode(error) !== 'ERR_INVALID_HANDLE_TYPE') throw error
    socket.destroy()
  }
}

/**
 * Whether a FIN has been handed to libuv but not yet to the kernel, which takes one event-loop
 * iteration. During that time libuv rejects a reset, and Node would never close the socket.
 */
function isShuttingDown(socket: Socket): boolean {
  return socket.writableEnded && !socket.writableFinished && socket.writableLength === 0
}
