import type { Socket } from 'node:net'

/** Carries bytes and FINs in both directions; an abort of one socket resets the other. */
export function joinSockets(a: Socket, b: Socket): void {
  for (const [socket, other] of [
    [a, b],
    [b, a],
  ] as const) {
    socket.pipe(other)
    socket.on('error', () => socket.destroy())
    // An aborted connection must not look like one that ended with a FIN. One that sent its FIN
    // and then refuses bytes is aborted, too: the other side would go on writing for ever.
    const closed = (): void => {
      if (!socket.readableEnded || !socket.writableFinished) other.resetAndDestroy()
    }
    if (socket.destroyed) closed()
    else socket.once('close', closed)
  }
}
