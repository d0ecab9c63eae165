import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { connectionBelow } from './socket-below-tls.ts'

/** The event of an accepted socket that another port serves from now on. */
export const MOVED = 'moved'

/** Tells the port that accepted a connection to stop counting it. It stays open. */
export function moveConnection(socket: Socket): void {
  const accepted = connectionBelow(socket as TLSSocket) ?? socket
  accepted.emit(MOVED)
}

/** Calls `gone` once: when the connection has closed, or moved to another port. */
export function whenGone(socket: Socket, gone: () => void): void {
  const end = (): void => {
    socket.off('close', end).off(MOVED, end)
    gone()
  }
  socket.on('close', end).on(MOVED, end)
}
