import { once } from 'node:events'
import { createServer } from 'node:net'
import { expect, onTestFinished, test, vi } from 'vitest'
import { BatchFlusher } from '../loop/batch-flusher.ts'
import { DIAL_TIMEOUT_MS, isDialFailure } from '../socket/dial-failure.ts'
import { SocketPool } from './socket-pool.ts'

test('SocketPool: a service whose TLS handshake times out is reported as unreachable', async () => {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => void vi.useRealTimers())
  const pool = new SocketPool({
    address: { host: '127.0.0.1', port: server.address().port },
    tls: () => ({ connectOptions: () => ({}) }),
    flusher: new BatchFlusher(),
  })
  const lost = new Promise((resolve) => {
    pool.dial({ onLost: resolve })
  })
  const [socket] = await once(server, 'connection')
  await once(socket, 'data')
  vi.advanceTimersByTime(DIAL_TIMEOUT_MS)
  expect(isDialFailure(await lost)).toBe(true)
  socket.destroy()
  server.close()
})
