import { once } from 'node:events'
import { constants, createServer, type ServerHttp2Stream } from 'node:http2'
import { type AddressInfo, createServer as createTcpServer, type Socket } from 'node:net'
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { frames } from '../../../test/support/http2-frames.ts'
import { PooledHttp2Connection } from './pooled-http2-connection.ts'
import { Http2Pool, type Http2PoolOptions } from './http2-pool.ts'
import { eventually } from '../../../test/support/eventually.ts'

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['performance', 'setTimeout', 'clearTimeout'] })
})

afterEach(() => {
  vi.useRealTimers()
})

/** A pool in front of a service that responds when the test does. */
async function start(options: Partial<Http2PoolOptions> = {}, streamsMax = 100) {
  const server = createServer({ settings: { maxConcurrentStreams: streamsMax } })
  const streams: ServerHttp2Stream[] = []
  server.on('stream', (stream) => streams.push(stream.on('error', () => {})))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  const pool = new Http2Pool({
    address: { host: '127.0.0.1', port },
    tls: undefined,
    headBytesMax: 65_536,
    idleTimeoutMs: 60_000,
    ageMaxMs: 0,
    keepAliveMs: 0,
    http1: () => {},
    ...options,
  })
  onTestFinished(() => {
    pool.close()
    server.close()
  })
  return { pool, streams }
}

async function obtain(pool: Http2Pool): Promise<PooledHttp2Connection> {
  return new Promise((resolve, reject) => {
    pool.obtain((outcome) => {
      if (outcome instanceof PooledHttp2Connection) resolve(outcome)
      else reject(outcome instanceof Error ? outcome : new Error(outcome))
    })
  })
}

function request(connection: PooledHttp2Connection) {
  return connection.request({ ':path': '/' }, { endStream: true }).on('error', () => {})
}

test('requests that come during a dial share its connection, and so do later ones', async () => {
  const { pool } = await start()
  const obtained = await Promise.all([obtain(pool), obtain(pool)])
  expect(new Set([...obtained, await obtain(pool)]).size).toBe(1)
})

test('a new connection takes as many requests as the service says', async () => {
  const { pool, streams } = await start({}, 500)
  const used = new Set<PooledHttp2Connection>()
  for (let i = 0; i < 600; i++) {
    pool.obtain((connection) => {
      if (!(connection instanceof PooledHttp2Connection)) return
      request(connection)
      used.add(connection)
    })
  }
  await eventually(() => expect(streams.length).toBe(600), 10_000)
  expect(used.size).toBe(2)
})

test('a full connection is joined by another one', async () => {
  const { pool, streams } = await start({}, 1)
  const first = await obtain(pool)
  const pending = request(first)
  await eventually(() => expect(streams.length).toBe(1))
  expect((await obtain(pool)) === first).toBe(false)
  streams[0]?.respond({}, { endStream: true })
  await once(pending.resume(), 'close')
  expect((await obtain(pool)) === first).toBe(true)
})

test('a failed dial is reported to every request, and the next one dials again', async () => {
  const { pool } = await start({ address: { host: '127.0.0.1', port: 1 } })
  const outcomes = await Promise.allSettled([obtain(pool), obtain(pool)])
  expect(outcomes.map(({ status }) => status)).toEqual(['rejected', 'rejected'])
  await expect(obtain(pool)).rejects.toThrow('ECONNREFUSED')
})

test('an old connection gets no more requests', async () => {
  const { pool } = await start({ ageMaxMs: 1_000 })
  const first = await obtain(pool)
  vi.advanceTimersByTime(1_001)
  expect((await obtain(pool)) === first).toBe(false)
})

test('a connection that stays silent until a request is cancelled is not used again', async () => {
  const { pool, streams } = await start()
  const first = await obtain(pool)
  const complete = request(first)
  await eventually(() => expect(streams.length).toBe(1))
  streams[0]?.respond({}, { endStream: true })
  await once(complete.resume(), 'close')
  const pending = request(first)
  await eventually(() => expect(streams.length).toBe(2))
  vi.advanceTimersByTime(5_000)
  pending.close(constants.NGHTTP2_CANCEL)
  await once(pending, 'close')
  expect((await obtain(pool)) === first).toBe(false)
})

test('after 500 cancelled requests a connection only completes those in progress', async () => {
  const { pool, streams } = await start({}, 1_000)
  const first = await obtain(pool)
  const pending = request(first)
  const cancelled = Array.from({ length: 500 }, () => request(first))
  await eventually(() => expect(streams.length).toBe(501))
  for (const stream of cancelled) stream.close(constants.NGHTTP2_CANCEL)
  await Promise.all(cancelled.map(async (stream) => once(stream, 'close')))
  expect((await obtain(pool)) === first).toBe(false)
  const { session } = streams[0] as ServerHttp2Stream
  // Behind its acknowledgement, the service would know of a GOAWAY.
  await new Promise((resolve) => session?.ping(resolve))
  expect(session?.closed).toBe(false)
  streams[0]?.respond({}, { endStream: true })
  await once(pending.resume(), 'close')
  await eventually(() => expect(session?.closed).toBe(true))
})

/** A connection to a service that sends nothing by itself and never closes. */
async function startMute() {
  const server = createTcpServer({ allowHalfOpen: true }, (socket) => {
    socket.on('error', () => {}).resume()
    onTestFinished(() => void socket.destroy())
  })
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  const { pool } = await start({ address: { host: '127.0.0.1', port } })
  const [first, accepted] = await Promise.all([obtain(pool), once(server, 'connection')])
  return { pool, first, socket: accepted[0] as Socket }
}

test('without SETTINGS in time the requests fail, and the next one dials again', async () => {
  const { pool, first } = await startMute()
  const pending = request(first)
  first.retire()
  const waiting = obtain(pool)
  vi.advanceTimersByTime(10_000)
  await expect(waiting).rejects.toThrow('ETIMEDOUT')
  expect(pending.destroyed).toBe(true)
  expect((await obtain(pool)) === first).toBe(false)
})

test.each(['client', 'service'])('a session that the %s ends releases its socket', async (side) => {
  const { first, socket } = await startMute()
  socket.write(frames.settings())
  await eventually(() => expect(first.isSettled).toBe(true))
  vi.advanceTimersByTime(10_000)
  expect(first.hasRoom).toBe(true)
  if (side === 'client') first.retire()
  else socket.write(frames.goAway(0, constants.NGHTTP2_NO_ERROR))
  await once(socket, 'end')
  vi.advanceTimersByTime(10_000)
  // Only a closed socket responds with a reset.
  await eventually(() => {
    socket.write(frames.ping())
    expect(socket.destroyed).toBe(true)
  })
})
