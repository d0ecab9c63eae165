import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { getUnderlyingSocket } from './underlying-socket.ts'

/** The event emitted on an accepted socket when another port takes it over. */
export const TRANSFERRED_EVENT = 'moved'

/**
 * Removes a connection from the connection count of the port that accepted it. The connection stays
 * open.
 */
export function markTransferred(socket: Socket): void {
  const tcpSocket = getUnderlyingSocket(socket as TLSSocket) ?? socket
  tcpSocket.emit(TRANSFERRED_EVENT)
}

/** Calls `callback` once, when the connection closes or is transferred to another port. */
export function onceClosedOrTransferred(socket: Socket, callback: () => void): void {
  const onClosedOrTransferred = (): void => {
    socket.off('close', onClosedOrTransferred).off(TRANSFERRED_EVENT, onClosedOrTransferred)
    callback()
  }
  socket.on('close', onClosedOrTransferred).on(TRANSFERRED_EVENT, onClosedOrTransferred)
}
