import { once } from 'node:events'
import { createServer } from 'node:http'
import { expect, onTestFinished, test } from 'vitest'
import { SocketDialer } from '#io/net/socket/socket-dialer.ts'
import { WebSocketOriginCheck } from './websocket-origin-check.ts'

const ACCEPT = 'HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n'
const FORBID = 'HTTP/1.1 403 Forbidden\r\n\r\n'
const checksOrigin = (rejection) => (request) => (request.headers.origin ? rejection : ACCEPT)
const handshake = (origin = 'https://app.test', target = '/hmr?id=1') => ({
  target,
  headers: ['Host', 'app.test', 'Connection', 'Upgrade', 'Upgrade', 'websocket', 'Origin', origin],
})

/** `answer` returns the service's response to a handshake. Without it, there is no WebSocket. */
async function start(answer) {
  const targets = []
  const server = createServer((_request, response) => response.writeHead(404).end())
  if (answer !== undefined) {
    server.on('upgrade', (request, socket) => {
      targets.push(request.url)
      socket.on('error', () => {}).end(answer(request))
    })
  }
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const service = { host: '127.0.0.1', port: server.address().port, basePath: '/base' }
  const check = new WebSocketOriginCheck({ service, dialer: () => new SocketDialer() })
  const servePage = () => check.recordResponse({ target: '/', headers: [] }, 200)
  return { check, server, targets, servePage }
}

test.each([
  ['answers 403 to an Origin', checksOrigin(FORBID), true],
  ['drops a handshake with an Origin', checksOrigin(''), true],
  ['has no WebSocket', undefined, false],
  ['answers 403 to every handshake', () => FORBID, false],
  ['drops every handshake', () => '', false],
  ['failed only once', () => ACCEPT, false],
])('WebSocketOriginCheck: a service that %s', async (_name, answer, isRejected) => {
  const { check, servePage } = await start(answer)
  servePage()
  check.recordResponse(handshake(), 403)
  await check.probe(0)
  expect(check.isRejected).toBe(isRejected)
})

test('WebSocketOriginCheck: does not blame Origin when the service has stopped', async () => {
  const { check, server, servePage } = await start(checksOrigin(''))
  servePage()
  check.recordFailure(handshake())
  await once(server.close(), 'close')
  await check.probe(0)
  expect(check.isRejected).toBe(false)
})

test('WebSocketOriginCheck: repeats only handshakes of working pages, and rarely', async () => {
  const { check, targets, servePage } = await start(() => FORBID)
  const fail = async (request, nowMs) => {
    check.recordFailure(request)
    await check.probe(nowMs)
    return targets.length
  }
  expect(await fail(handshake(), 0)).toBe(0)
  servePage()
  expect(await fail(handshake('https://other.test'), 0)).toBe(0)
  expect(await fail(handshake(), 0)).toBe(1)
  expect(await fail(handshake(), 9_999)).toBe(1)
  expect(await fail(handshake(), 10_000)).toBe(2)
  expect(targets[0]).toBe('/base/hmr?id=1')
})

test('WebSocketOriginCheck: recovers only when the rejected WebSocket connects', async () => {
  const { check, servePage } = await start(checksOrigin(FORBID))
  servePage()
  check.recordFailure(handshake())
  await check.probe(0)
  check.recordUpgrade(handshake(undefined, '/chat'))
  check.recordUpgrade(handshake('http://localhost:3000'))
  expect(check.isRejected).toBe(true)
  check.recordUpgrade(handshake(undefined, '/hmr?id=2'))
  expect(check.isRejected).toBe(false)
})
