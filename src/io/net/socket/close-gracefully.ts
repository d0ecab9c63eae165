import type { Socket } from 'node:net'

/** The default time that a peer may keep sending after our last write. */
const LINGER_MS = 2_000

/**
 * Approximately how many bytes to discard during a lingering close before destroying the socket.
 * This cuts off a flooding peer.
 */
const LINGER_BYTES_MAX = 1_048_576
const POLL_INTERVAL_MS = 50

/**
 * Performs a lingering close: flushes all writes, sends FIN, and discards incoming data for a
 * while. Closing with unread input would make the kernel send RST, which can destroy the last
 * response before the peer has read it (RFC 9112 §9.6).
 */
export function closeGracefully(socket: Socket, lingerMs = LINGER_MS): void {
  socket.end(() => {
    if (socket.destroyed) return
    const { bytesRead } = socket
    const deadlineMs = performance.now() + lingerMs
    const timer = setInterval(() => {
      const isExpired = performance.now() >= deadlineMs
      if (isExpired || socket.bytesRead - bytesRead > LINGER_BYTES_MAX) socket.destroy()
    }, POLL_INTERVAL_MS)
    socket.once('close', () => clearInterval(timer))
  })
  socket.resume()
}
