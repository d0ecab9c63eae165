import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { getUnderlyingSocket } from './underlying-socket.ts'

/** The event emitted on an accepted socket when another port takes it over. */
export const MOVED = 'moved'

/**
 * Removes a connection from the connection count of the port that accepted it. The connection stays
 * open.
 */
export function moveConnection(socket: Socket): void {
  const accepted = getUnderlyingSocket(socket as TLSSocket) ?? socket
  accepted.emit(MOVED)
}

/** Calls `callback` once, when the connection closes or is transferred to another port. */
export function onceClosedOrMoved(socket: Socket, callback: () => void): void {
  const end = (): void => {
    socket.off('close', end).off(MOVED, end)
    callback()
  }
  socket.on('close', end).on(MOVED, end)
}
