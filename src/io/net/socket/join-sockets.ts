import type { Socket } from 'node:net'
import { abortSocket } from './abort-socket.ts'
import { detectResets } from './detect-resets.ts'

/**
 * Pipes data and FINs between two sockets in both directions. If one aborts, the other is reset.
 */
export function joinSockets(a: Socket, b: Socket): void {
  for (const [socket, peerSocket] of [
    [a, b],
    [b, a],
  ] as const) {
    detectResets(socket)
    socket.pipe(peerSocket)
    socket.on('error', () => socket.destroy())
    // Propagate an abort as a reset, not a clean close. A socket that sent FIN and then rejects
    // writes also counts as aborted; otherwise the other side would keep writing forever.
    const onClose = (): void => {
      if (!socket.readableEnded || !socket.writableFinished) abortSocket(peerSocket)
    }
    if (socket.destroyed) onClose()
    else socket.once('close', onClose)
  }
}
