import type { Socket } from 'node:net'

/**
 * Pipes data and FINs between two sockets in both directions. If one aborts, the other is reset.
 */
export function joinSockets(a: Socket, b: Socket): void {
  for (const [socket, peerSocket] of [
    [a, b],
    [b, a],
  ] as const) {
    socket.pipe(peerSocket)
    socket.on('error', () => socket.destroy())
    // Propagate an abort as a reset, not a clean close. A socket that sent FIN and then rejects
    // writes also counts as aborted; otherwise the other side would keep writing forever.
    const onClose = (): void => {
      if (!socket.readableEnded || !socket.writableFinished) peerSocket.resetAndDestroy()
    }
    if (socket.destroyed) onClose()
    else socket.once('close', onClose)
  }
}
