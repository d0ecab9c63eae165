import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { connectionBelow } from './socket-below-tls.ts'

/** The event emitted on an accepted socket when another port takes it over. */
export const MOVED = 'moved'

/** Tells the port that accepted a connection to stop counting it. The connection stays open. */
export function moveConnection(socket: Socket): void {
  const accepted = connectionBelow(socket as TLSSocket) ?? socket
  accepted.emit(MOVED)
}

/** Calls `callback` once, when the connection closes or moves to another port. */
export function whenGone(socket: Socket, gone: () => void): void {
  const end = (): void => {
    socket.off('close', end).off(MOVED, end)
    gone()
  }
  socket.on('close', end).on(MOVED, end)
}
