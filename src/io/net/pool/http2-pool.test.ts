import { once } from 'node:events'
import { constants, createServer, type ServerHttp2Stream } from 'node:http2'
import { type AddressInfo, createServer as createTcpServer, type Socket } from 'node:net'
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { frames } from '#test/support/http2/http2-frames.ts'
import { PooledHttp2Connection } from './pooled-http2-connection.ts'
import { Http2Pool, type Http2PoolOptions } from './http2-pool.ts'
import { eventually } from '#test/support/runner/eventually.ts'

const MAX_STREAMS = constants.NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS

beforeEach(() => {
  vi.useFakeTimers({
    toFake: ['performance', 'setTimeout', 'clearTimeout', 'setInterval', 'clearInterval'],
  })
})

afterEach(() => {
  vi.useRealTimers()
})

/** Starts a pool for a service whose responses the test controls. */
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
    onHttp1Socket: () => {},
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
    pool.acquire((outcome) => {
      if (outcome instanceof PooledHttp2Connection) resolve(outcome)
      else reject(outcome instanceof Error ? outcome : new Error(outcome))
    })
  })
}

function request(connection: PooledHttp2Connection) {
  let closed
  const done = new Promise((resolve) => (closed = resolve))
  const handler = { data: () => {}, end: () => {}, drain: () => {}, closed }
  const stream = connection.request({ method: 'GET', path: '/', headers: [] }, false, handler)
  return { done, cancel: () => connection.cancel(stream) }
}

test('requests made during and after a dial share the resulting connection', async () => {
  const { pool } = await start()
  const obtained = await Promise.all([obtain(pool), obtain(pool)])
  expect(new Set([...obtained, await obtain(pool)]).size).toBe(1)
})

test("a new connection accepts as many requests as the service's stream limit allows", async () => {
  const { pool, streams } = await start({}, 500)
  const used = new Set<PooledHttp2Connection>()
  for (let i = 0; i < 600; i++) {
    pool.acquire((connection) => {
      if (!(connection instanceof PooledHttp2Connection)) return
      request(connection)
      used.add(connection)
    })
  }
  await eventually(() => expect(streams.length).toBe(600), 10_000)
  expect(used.size).toBe(2)
})

test('a second connection is opened when the first reaches its stream limit', async () => {
  const { pool, streams } = await start({}, 1)
  const first = await obtain(pool)
  const pending = request(first)
  await eventually(() => expect(streams.length).toBe(1))
  expect((await obtain(pool)) === first).toBe(false)
  streams[0]?.respond({}, { endStream: true })
  await pending.done
  expect((await obtain(pool)) === first).toBe(true)
})

test('a failed dial fails every waiting request, and the next request dials again', async () => {
  const { pool } = await start({ address: { host: '127.0.0.1', port: 1 } })
  const outcomes = await Promise.allSettled([obtain(pool), obtain(pool)])
  expect(outcomes.map(({ status }) => status)).toEqual(['rejected', 'rejected'])
  await expect(obtain(pool)).rejects.toThrow('ECONNREFUSED')
})

test('a connection past its maximum age gets no new requests', async () => {
  const { pool } = await start({ ageMaxMs: 1_000 })
  const first = await obtain(pool)
  request(first)
  vi.advanceTimersByTime(1_001)
  expect((await obtain(pool)) === first).toBe(false)
})

test('a connection that receives nothing before a request is cancelled is not reused', async () => {
  const { pool, streams } = await start()
  const first = await obtain(pool)
  const complete = request(first)
  await eventually(() => expect(streams.length).toBe(1))
  streams[0]?.respond({}, { endStream: true })
  await complete.done
  const pending = request(first)
  await eventually(() => expect(streams.length).toBe(2))
  vi.advanceTimersByTime(5_000)
  pending.cancel()
  expect((await obtain(pool)) === first).toBe(false)
})

test('a connection is drained after 100 cancelled requests', async () => {
  const { pool, streams } = await start({}, 1_000)
  const first = await obtain(pool)
  const pending = request(first)
  const cancelled = Array.from({ length: 100 }, () => request(first))
  await eventually(() => expect(streams.length).toBe(101))
  for (const stream of cancelled.slice(1)) stream.cancel()
  expect((await obtain(pool)) === first).toBe(true)
  cancelled[0]?.cancel()
  expect((await obtain(pool)) === first).toBe(false)
  const { session } = streams[0] as ServerHttp2Stream
  // Once this is acknowledged, the service would have received any GOAWAY.
  await new Promise((resolve) => session?.ping(resolve))
  expect(session?.closed).toBe(false)
  streams[0]?.respond({}, { endStream: true })
  await pending.done
  await eventually(() => expect(session?.closed).toBe(true))
})

/** Connects to a service that never sends anything on its own and never closes. */
async function startMute() {
  const server = createTcpServer({ allowHalfOpen: true }, (socket) => {
    socket.on('error', () => {}).resume()
    onTestFinished(() => void socket.destroy())
  })
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  const { pool } = await start({ address: { host: '127.0.0.1', port } })
  const obtained = obtain(pool)
  obtained.catch(() => {})
  const [socket] = (await once(server, 'connection')) as [Socket]
  await once(socket, 'data')
  return { pool, obtained, server, socket }
}

test.each([
  ['no SETTINGS', []],
  ['SETTINGS that allow no stream', [frames.settings([[MAX_STREAMS, 0]])]],
])(
  'if the service sends %s before the timeout, the waiting requests fail and the next ' +
    'request dials again',
  async (_, sent) => {
    const { pool, obtained, server, socket } = await startMute()
    for (const frame of sent) {
      socket.write(frame)
      await once(socket, 'data')
    }
    vi.advanceTimersByTime(10_000)
    await expect(obtained).rejects.toThrow('ETIMEDOUT')
    pool.acquire(() => {})
    await once(server, 'connection')
  },
)

test("a request is queued until the service's concurrent stream limit allows a new stream", async () => {
  const { obtained, socket } = await startMute()
  socket.write(frames.settings([[MAX_STREAMS, 0]]))
  await once(socket, 'data')
  socket.write(frames.settings([[MAX_STREAMS, 1]]))
  expect((await obtained).hasCapacity).toBe(true)
})

test.each([
  ['speaks HTTP/1.1', Buffer.from('HTTP/1.1 400 Bad Request\r\n\r\n'), 'may not speak HTTP/2'],
  ['closes', Buffer.alloc(0), 'may not speak HTTP/2'],
  ['sends GOAWAY', Buffer.concat([frames.settings(), frames.goAway(0, 0)]), 'closed the HTTP/2'],
])('requests count as unprocessed if the service %s immediately', async (_, bytes, message) => {
  const { obtained, socket } = await startMute()
  socket.end(bytes)
  await expect(obtained).rejects.toThrow(message)
  await expect(obtained).rejects.toMatchObject({ closeCause: { isUnprocessed: true } })
})

test('a connection closes after the idle timeout, but not while a request is in flight, even without traffic', async () => {
  const { pool, streams } = await start({ idleTimeoutMs: 5_000 })
  const first = await obtain(pool)
  const pending = request(first)
  await eventually(() => expect(streams.length).toBe(1))
  vi.advanceTimersByTime(3_600_000)
  streams[0]?.respond({}, { endStream: true })
  expect(await pending.done).toBeUndefined()
  vi.advanceTimersByTime(4_000)
  expect(first.hasCapacity).toBe(true)
  vi.advanceTimersByTime(1_000)
  expect(first.hasCapacity).toBe(false)
})

test.each(['client', 'service'])('a session closed by the %s releases its socket', async (side) => {
  const { obtained, socket } = await startMute()
  socket.write(frames.settings())
  const first = await obtained
  vi.advanceTimersByTime(10_000)
  expect(first.hasCapacity).toBe(true)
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
