import { ABANDONED_REQUESTS_MAX, RESET_DELIVERY_TIMEOUT_MS } from '#core/yamux/config.ts'
import { isSmallBody } from '#io/mux/buffer-budget.ts'
import { CLIENT_BUDGET } from '#io/mux/client-budget.ts'
import type { PooledSocket } from '#io/net/pool/pooled-socket.ts'
import type { SocketPool } from '#io/net/pool/socket-pool.ts'
import { abortSocket } from '#io/net/socket/abort-socket.ts'

/**
 * Sends the rest of a complete request whose client has left, and then FIN. While bytes remain,
 * the socket stays open until the service responds or closes, because input to a closed socket,
 * such as a TLS session ticket, would cause a reset.
 */
export async function finishAbandonedRequest(
  socket: PooledSocket,
  pool: Pick<SocketPool, 'abandonedCount'>,
  client: string,
): Promise<void> {
  socket.flushWrites()
  const bufferedBytes = socket.unsentBytes
  const countMax = ABANDONED_REQUESTS_MAX[isSmallBody(bufferedBytes) ? 'small' : 'large']
  const isAlreadySent = bufferedBytes === 0
  const shouldDrop = pool.abandonedCount >= countMax || socket.isQueued
  if (isAlreadySent || shouldDrop) return socket.destroy()
  let close!: () => void
  const closing = new Promise<void>((resolve) => (close = () => resolve()))
  const onData = (): void => {
    if (socket.unsentBytes === 0) close()
  }
  socket.user = { onData, ended: close, onLost: close, drained() {} }
  socket.resume()
  socket.end()
  pool.abandonedCount += 1
  const timer = setTimeout(close, RESET_DELIVERY_TIMEOUT_MS).unref()
  const lastProgressAtMs = performance.now()
  const release = CLIENT_BUDGET.reserve({ bufferedBytes, client, lastProgressAtMs, evict: close })
  await closing
  release()
  clearTimeout(timer)
  pool.abandonedCount -= 1
  // A FIN would wait behind the data that the service does not read.
  if (socket.unsentBytes > 0 && socket.socket?.destroyed === false) abortSocket(socket.socket)
  socket.destroy()
}
