import { once } from 'node:events'
import type { ServerResponse } from 'node:http'
import { constants, createServer } from 'node:http2'
import { type AddressInfo, connect } from 'node:net'
import type { Duplex } from 'node:stream'
import { expect, onTestFinished, test, vi } from 'vitest'
import { frames } from '#test/support/http2/http2-frames.ts'
import { Http2Peer } from '#test/support/http2/http2-peer.ts'
import { createHttp2Bridge } from './http2-bridge.ts'
import { eventually } from '#test/support/runner/eventually.ts'

const HEAD = frames.head(1, [[':status', '200']])

async function start(accept: (connection: Duplex) => void) {
  const bridge = createHttp2Bridge(accept)
  await once(bridge.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => bridge.close().closeAllConnections())
  return { bridge, url: `http://127.0.0.1:${(bridge.address() as AddressInfo).port}` }
}

/** Starts a response, so that the test can send its remaining frames. */
async function startResponse() {
  const peer = await Http2Peer.start(() => [HEAD])
  const connections: Duplex[] = []
  const { bridge, url } = await start((connection) => {
    connections.push(connection)
    connection.pipe(connect(peer.port, '127.0.0.1').on('error', () => {})).pipe(connection)
  })
  const [received, requested] = await Promise.all([fetch(url), once(bridge, 'request')])
  await peer.ping()
  const response = requested[1] as ServerResponse
  return { peer, received, response, connection: connections[0] as Duplex }
}

/** Sets up a complete response that is paused by a slow client. */
async function startPaused() {
  const started = await startResponse()
  vi.spyOn(started.response, 'write').mockReturnValueOnce(false)
  started.connection.write(frames.data(1, 'dropped by the spy'))
  started.connection.write(frames.data(1, 'tail', { end: true }))
  await started.peer.ping()
  return started
}

test.each(['close', 'destroy'] as const)(
  '%s before the response head fails the request',
  async (end) => {
    const server = createServer().on('stream', (stream) => stream[end]())
    const { url } = await start((connection) => server.emit('connection', connection))
    await expect(fetch(url)).rejects.toThrow('fetch failed')
  },
)

test('a response truncated by a NO_ERROR reset is never reported as complete', async () => {
  const { connection, received } = await startResponse()
  connection.write(Buffer.concat([frames.data(1, 'part'), frames.reset(1, 0)]))
  await expect(received.text()).rejects.toThrow('terminated')
})

test('a response truncated by a server shutdown is never reported as complete', async () => {
  const { connection, received, peer } = await startResponse()
  connection.write(Buffer.concat([frames.data(1, 'part'), frames.goAway(1, 0)]))
  await peer.ping()
  connection.destroy()
  await expect(received.text()).rejects.toThrow('terminated')
})

test('cancelling a complete but paused response releases its stream', async () => {
  const { connection, response } = await startPaused()
  await once(response.destroy(), 'close')
  // The session ends only when it has no streams.
  connection.write(frames.goAway(1, 0))
  await eventually(() => expect(connection.readableEnded).toBe(true))
})

test('a complete but paused response can still be read after its connection closes', async () => {
  const { connection, received } = await startPaused()
  connection.destroy()
  expect(await received.text()).toBe('tail')
})

/** Starts an echo server behind a bridge, and leaves one idle session. */
async function startWithIdleSession() {
  const sessions = []
  const server = createServer((request, response) => request.pipe(response))
  server.on('session', (session) => sessions.push(session))
  const { bridge, url } = await start((connection) => server.emit('connection', connection))
  const echo = async (body) => (await fetch(url, { method: 'POST', body })).text()
  await echo('first')
  await new Promise((resolve) => sessions[0].ping(resolve))
  return { server, bridge, sessions, echo }
}

test.each([0, 5, 2_000_000])(
  'a request of %i bytes that meets a GOAWAY is retried',
  async (size) => {
    const { server, bridge, sessions, echo } = await startWithIdleSession()
    const handled = vi.fn()
    server.on('request', handled)
    bridge.prependOnceListener('request', () => sessions[0].close())
    const body = 'abcde'.repeat(size / 5)
    expect((await echo(body)) === body).toBe(true)
    expect([sessions.length, handled.mock.calls.length]).toEqual([2, 1])
  },
)

test.each([
  ['refuses is retried only once', constants.NGHTTP2_REFUSED_STREAM, 2],
  ['may have processed is not retried', constants.NGHTTP2_INTERNAL_ERROR, 1],
])('a request that the server %s', async (_, code, attemptCount) => {
  const { server, echo } = await startWithIdleSession()
  const reset = vi.fn((stream) => stream.on('error', () => {}).close(code))
  server.removeAllListeners('stream').on('stream', reset)
  await expect(echo('second')).rejects.toThrow('fetch failed')
  expect(reset).toHaveBeenCalledTimes(attemptCount)
})
