import { once } from 'node:events'
import { createServer } from 'node:http'
import { createSecureServer, createServer as createH2cServer } from 'node:http2'
import { expect, onTestFinished, test, vi } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { CHECK_INTERVAL_MS, HealthCheck } from '#io/net/pool/health-check.ts'
import { ConnectionLimit } from '#io/net/pool/connection-limit.ts'
import { forward } from '#sdk/index.ts'
import { openRequest, responseTo, send } from '../../support/http/http-client.ts'
import { agentOfConfig, ENDPOINT, startAgent, startAgentOf } from '../../support/piko/piko.ts'
import { startNode } from '../../support/piko/sdk.ts'
import { startSmallDevice } from '../../support/servers/small-device.ts'
import { readCertificate, TestCa } from '../../support/tls/certificates.ts'

const POST = { method: 'POST' }
const LIMIT = '--http-client.max-conns=1'
const certificate = readCertificate(new TestCa().issue())

const respond = (request, response) => void request.resume().on('end', () => response.end('ok'))

/** Starts an agent for a device with one socket. */
async function start(flags, { web = createServer(respond), scheme = '' } = {}) {
  const device = await startSmallDevice(1, web)
  const { node } = await startNode()
  const { log } = await startAgent(node.addresses.upstream, device, { flags, scheme })
  await node.log.logged('upstream connected')
  const { proxy } = node.addresses
  const status = async (...request) => (await send(proxy, ...request)).status
  const openWebSocket = async () => {
    new WebSocketServer({ server: web }).on('connection', (peer) => peer.on('error', () => {}))
    const headers = { 'x-piko-endpoint': ENDPOINT }
    const socket = new WebSocket(`ws://127.0.0.1:${proxy.port}`, { headers })
    await once(socket, 'open')
    onTestFinished(() => socket.terminate())
    return socket.on('error', () => {})
  }
  return { device, proxy, log, status, openWebSocket }
}

test.each(['all', 'idempotent', 'none'])(
  'with reuse_connections %s, one client needs only one socket',
  async (reuse) => {
    const { status, openWebSocket } = await start([`--http-client.reuse-connections=${reuse}`])
    for (const request of [{}, POST, POST, {}]) expect(await status(request)).toBe(200)
    await openWebSocket()
  },
)

test('the SDK keeps no connection to the service after a request', async () => {
  const device = await startSmallDevice(1, createServer({ keepAliveTimeout: 0 }, respond))
  const { node, url } = await startNode()
  const listener = await forward(ENDPOINT, `127.0.0.1:${device.port}`, { url })
  onTestFinished(async () => listener.shutdown())
  for (const request of [{}, POST, POST]) {
    expect((await send(node.addresses.proxy, request)).status).toBe(200)
    await expect.poll(() => device.open.size).toBe(0)
  }
})

test.each([
  ['http://', () => createServer(respond)],
  ['h2c://', () => createH2cServer(respond)],
  ['https://', () => createSecureServer({ ...certificate, allowHTTP1: true }, respond)],
])('max_conns queues a burst and the health check for a %s service', async (scheme, create) => {
  const flags = [LIMIT, '--health.path=/', '--tls.insecure-skip-verify=true']
  const { device, status } = await start(flags, { web: create(), scheme })
  // These requests use the HTTP/1.1 pool and both kinds of HTTP/2 connection, where available.
  const requests = [[{}], [POST, Buffer.alloc(200_000)], [{ headers: { te: 'trailers' } }]]
  const burst = Array.from({ length: 24 }, async (_, i) => status(...requests[i % 3]))
  expect([new Set(await Promise.all(burst)), device.refused]).toEqual([new Set([200]), 0])
})

test('a WebSocket holds its slot until it closes, and waiting requests time out', async () => {
  const { device, log, status, openWebSocket } = await start([LIMIT, '--timeout=2s'])
  const socket = await openWebSocket()
  expect(await status()).toBe(504)
  await log.entry('service failed', ({ advice }) => advice.includes('max_conns'))
  const waiting = status()
  socket.close()
  expect([await waiting, device.refused]).toEqual([200, 0])
})

test('the agent names max_conns if a service resets a connection while another is open', async () => {
  const { log, status, openWebSocket } = await start([])
  await openWebSocket()
  expect(await status()).toBe(502)
  await log.entry('service failed', ({ advice }) => advice.includes('max_conns'))
})

test('a reloaded listener shares its limit with the listener that it replaces', async () => {
  const web = createServer((request, response) => request.url === '/' && response.end())
  const device = await startSmallDevice(1, web)
  const { node } = await startNode()
  const { upstream, proxy } = node.addresses
  const toOptions = (timeout) => ({
    endpointIds: [ENDPOINT],
    flags: ['--grace-period=1m'],
    settings: { timeout, http_client: { max_conns: 1 } },
  })
  const { agent } = await startAgentOf(upstream, device, toOptions('10m'))
  await node.log.logged('upstream connected')
  const held = send(proxy, { path: '/held' })
  const [, response] = await once(web, 'request')
  agent.reload(agentOfConfig(upstream, device, toOptions('1s')))
  await node.log.logged('upstream connected', 2)
  // Only the new listener times out, and it has the fewest requests in flight.
  expect((await send(proxy)).status).toBe(504)
  response.end()
  expect([(await held).status, (await send(proxy)).status, device.refused]).toEqual([200, 200, 0])
})

test('a refused connection does not fail the requests that wait for a working one', async () => {
  const { status, openWebSocket } = await start(['--http-client.max-conns=2', '--timeout=1s'])
  await openWebSocket()
  const statuses = await Promise.all(Array.from({ length: 40 }, async () => status()))
  // The WebSocket keeps the only socket, so a request that waits ends with a 504.
  expect(new Set(statuses)).toEqual(new Set([502, 504]))
})

test('at the limit, an expired HTTP/2 connection with an open stream keeps serving', async () => {
  const web = createH2cServer(({ url }, response) =>
    url === '/' ? response.end() : response.write('.'),
  )
  const flags = [LIMIT, '--http-client.max-conn-age=1ms']
  const { proxy, status } = await start(flags, { web, scheme: 'h2c://' })
  const stream = await responseTo(openRequest(proxy, { path: '/camera' }).end())
  expect([await status(), await status()]).toEqual([200, 200])
  stream.destroy()
})

test('a health check that waits for a slot does not fail', async () => {
  const { port } = await startSmallDevice(1, createServer(respond))
  const limit = new ConnectionLimit({ connectionsMax: 1 })
  const releaseSlot = limit.reserve({ start: () => () => {} })
  const request = { target: '/', headers: () => ['Host', 'device'], dialer: (dialer) => dialer }
  const check = new HealthCheck({ address: { host: '127.0.0.1', port }, limit, ...request })
  vi.useFakeTimers({ toFake: ['setTimeout', 'setInterval'] })
  check.start()
  vi.advanceTimersByTime(3 * CHECK_INTERVAL_MS).useRealTimers()
  expect(check.isUp).toBeUndefined()
  releaseSlot()
  await expect.poll(() => check.isUp).toBe(true)
})
