import { once } from 'node:events'
import { createServer, type IncomingMessage } from 'node:http'
import { expect, onTestFinished, test } from 'vitest'
import { listen } from '#sdk/index.ts'
import { CONCURRENT_DIALS_MAX } from '#sdk/tunnels/dial-queue.ts'
import { acceptWebSocket } from '#io/websocket/accept.ts'

/** How the listeners of one program dial. The campaign `storm` does it with 30,000 tunnels. */

/** A server that has the handshakes of listeners answered by the test. */
async function startPort(dialled: (request: IncomingMessage, head: Buffer) => void) {
  const server = createServer().on('upgrade', (request, socket, head) => {
    socket.on('error', () => {})
    onTestFinished(() => void socket.destroy())
    dialled(request, head)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return `http://127.0.0.1:${server.address().port}`
}

/** Closes listeners after the test. */
function testSignal(): AbortSignal {
  const over = new AbortController()
  onTestFinished(() => over.abort())
  return over.signal
}

const QUIET = { debug() {}, info() {}, warn() {}, error() {} }

test("concurrent dials are limited, and every listener's first tunnel is dialled before any second one", async () => {
  const count = CONCURRENT_DIALS_MAX * 2
  const url = await startPort((request, head) => {
    const node = request.headers['x-piko-avoid'] === undefined ? 'n1' : 'n2'
    const headers = { 'x-piko-node': node, 'x-piko-cluster': '2' }
    acceptWebSocket(request, { socket: request.socket, head, headers }, () => {})
  })
  // The token function is called at the beginning of each dial.
  const order: number[] = []
  const signal = testSignal()
  const started = Array.from({ length: count }, async (_, i) => {
    const token = () => String(order.push(i))
    return listen(`device-${i}`, { url, token, signal })
  })
  expect(order).toHaveLength(CONCURRENT_DIALS_MAX)
  await Promise.all(started)
  await expect.poll(() => order.length).toBeGreaterThanOrEqual(count * 2)
  expect(new Set(order.slice(0, count)).size).toBe(count)
})

test('a listener honours Retry-After before it reconnects', async () => {
  const url = await startPort(({ socket }) => {
    socket.end('HTTP/1.1 503 Busy\r\nRetry-After: 5\r\nContent-Length: 0\r\n\r\n')
  })
  const retryIn = await new Promise((resolve) => {
    const warn = (_message, fields) => resolve(fields['retry-in'])
    listen('device', { url, logger: { ...QUIET, warn }, signal: testSignal() }).catch(() => {})
  })
  expect(retryIn).toMatch(/^[5-7](\.\d+)?s/)
})
