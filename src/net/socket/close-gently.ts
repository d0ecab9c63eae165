import type { Socket } from 'node:net'

/** How long a peer may go on sending after the last byte was written to it; the default. */
const LINGER_MS = 2_000

/** How much the peer may send meanwhile, about: a flooding peer does not stop by itself. */
const LINGER_BYTES_MAX = 1_048_576
const LOOK_MS = 50

/**
 * Closes a connection whose peer may still be sending: all written bytes go out, then FIN, and
 * bytes that arrive meanwhile are dropped. A close with unread input would make the operating
 * system send RST, which can destroy the last response before the peer has read it (RFC 9112 §9.6).
 */
export function closeGently(socket: Socket, lingerMs = LINGER_MS): void {
  socket.end(() => {
    if (socket.destroyed) return
    const { bytesRead } = socket
    const untilMs = performance.now() + lingerMs
    const timer = setInterval(() => {
      const isOver = performance.now() >= untilMs
      if (isOver || socket.bytesRead - bytesRead > LINGER_BYTES_MAX) socket.destroy()
    }, LOOK_MS)
    socket.once('close', () => clearInterval(timer))
  })
  socket.resume()
}
