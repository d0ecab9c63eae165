import { constants, type ServerHttp2Stream } from 'node:http2'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, onTestFinished, test, vi } from 'vitest'
import { FakeSocket, settled } from '../../../../test/support/fake-socket.ts'
import { frames, PREFACE } from '../../../../test/support/http2-frames.ts'
import { http2Head } from '../../../../test/support/refused-http2-requests.ts'
import { TurnFlush } from '../../../net/loop/turn-flush.ts'
import { Http2Connection } from './http2-connection.ts'
import { Http2RequestBody } from './http2-request-body.ts'
import { receiveStream } from './received-stream.ts'

const LIMITS = {
  maxConcurrentStreams: 250,
  maxResets: 500,
  headBytesMax: 65_536,
  fieldsMax: 100,
  idleMs: 0,
  writeMs: 0,
  takesWebSockets: false,
}

const nextTick = async () => new Promise((resolve) => setImmediate(resolve))
const get = (id: number) => frames.head(id, http2Head('GET', '/'), { end: true })
const reset = (id: number) => frames.reset(id, 8)
const goAway = (lastId: number) => frames.goAway(lastId, 0).toString('latin1')

/** A connection in memory, with node:http2 behind it. */
function connected({ isRead = true } = {}) {
  const socket = new FakeSocket()
  if (!isRead) socket.stopReading()
  onTestFinished(() => void socket.destroy())
  const streams: ServerHttp2Stream[] = []
  const flooded = vi.fn<() => void>()
  const connection = new Http2Connection(socket.asSocket, LIMITS, {
    turn: new TurnFlush(),
    handler: {
      request: (_connection, { stream }) => void streams.push(stream),
      flooded,
      malformed: () => {},
      stalled: () => {},
    },
  })
  const send = (sent: readonly Uint8Array[]) => void socket.push(Buffer.concat(sent))
  let lastId = -1
  const newIds = (length: number) => Array.from({ length }, () => (lastId += 2))
  /** Sends requests at once. Returns how many of them began in one turn at most. */
  const burst = async (count: number): Promise<number> => {
    send(newIds(count).map(get))
    let most = 0
    while (streams.at(-1)?.id !== lastId) {
      const before = streams.length
      await nextTick()
      most = Math.max(most, streams.length - before)
    }
    return most
  }
  send([PREFACE, frames.settings()])
  return { socket, connection, streams, flooded, send, newIds, burst }
}

test('Http2Connection: responses raise the requests per turn, and resets lower them', async () => {
  const { connection, streams, send, burst } = connected()
  expect(await burst(40)).toBe(1)
  for (const stream of streams.splice(0)) stream.respond({}, { endStream: true })
  await expect.poll(() => connection.requestCount).toBe(0)
  expect(await burst(100)).toBe(32)
  send(streams.map(({ id }) => reset(id as number)))
  await expect.poll(() => connection.requestCount).toBe(0)
  expect(await burst(10)).toBe(1)
})

test('Http2Connection: cancelled requests up to the limit are no flood', async () => {
  const { streams, flooded, send, newIds, burst } = connected()
  for (const ids of [newIds(250), newIds(250)]) send([...ids.map(get), ...ids.map(reset)])
  await burst(1)
  expect(streams).toHaveLength(1)
  expect(flooded).not.toHaveBeenCalled()
})

test.each([
  ['resets', 501, (id: number) => [get(id), reset(id)]],
  ['streams', 351, (id: number) => [get(id)]],
  ['empty DATA', 1_001, () => [frames.data(1, '')]],
  ['PINGs', 1_001, () => [frames.ping()]],
])('Http2Connection: a flood of %s ends before its first request', async (_name, count, one) => {
  const { socket, streams, flooded, send, newIds } = connected()
  send(newIds(count).flatMap(one))
  await nextTick()
  expect(flooded).toHaveBeenCalledTimes(1)
  await expect.poll(() => socket.destroyed).toBe(true)
  expect(streams).toEqual([])
})

test('Http2Connection: PINGs of several reads add up to a flood', async () => {
  const { flooded, send } = connected()
  await settled()
  for (let i = 0; i < 11; i++) send(Array.from({ length: 1_000 }, frames.ping))
  await expect.poll(() => flooded).toHaveBeenCalledTimes(1)
})

test('Http2Connection: requests end when the socket closes during a write', async () => {
  const { socket, connection, streams, send } = connected()
  send([frames.head(1, http2Head('POST', '/')), frames.data(1, 'unread')])
  await expect.poll(() => streams).toHaveLength(1)
  socket.stopReading()
  streams[0]?.write('unsent')
  await expect.poll(() => socket.writableLength).toBeGreaterThan(0)
  socket.destroy()
  await expect.poll(() => connection.requestCount).toBe(0)
})

test('Http2Connection: a client that reads nothing is read only so far', async () => {
  const { socket, send } = connected({ isRead: false })
  await expect.poll(() => socket.writableLength).toBeGreaterThan(0)
  send(Array.from({ length: 20_000 }, () => frames.priority(1, 3)))
  await expect.poll(() => socket.isPaused()).toBe(true)
})

test('Http2Connection: a flooding client that does not read its GOAWAY is closed', async () => {
  const { socket, connection, flooded, send, newIds } = connected({ isRead: false })
  send(newIds(351).map(get))
  await expect.poll(() => flooded).toHaveBeenCalled()
  connection.tick(0)
  expect(socket.destroyed).toBe(true)
})

test('Http2Connection: a client that sent GOAWAY and reads nothing is closed in time', async () => {
  const { socket, connection, send, burst } = connected()
  await burst(1)
  socket.stopReading()
  send([frames.goAway(0, 0), reset(1)])
  await settled()
  send(Array.from({ length: 10_001 }, frames.ping))
  await expect.poll(() => connection.requestCount).toBe(0)
  connection.tick(performance.now() + 5 * 60_000)
  expect(socket.destroyed).toBe(true)
})

test('Http2Connection: a quiet request goes on while the connection is closing', async () => {
  const { socket, connection, burst } = connected()
  await burst(1)
  connection.close()
  for (let second = 0; second < 100; second++) {
    socket.sent = ''
    await settled()
    // The client acknowledges PINGs: the same frame with the flag ACK.
    if (socket.sent.startsWith('\0\0\x08\x06')) {
      socket.receive(`\0\0\x08\x06\x01${socket.sent.slice(5)}`)
      await settled()
    }
    connection.tick(performance.now())
  }
  expect([socket.destroyed, connection.requestCount]).toEqual([false, 1])
})

test('Http2Connection: blocked responses that are reset with NO_ERROR are freed', async () => {
  const { connection, streams, send, burst } = connected()
  send([frames.settings([[constants.NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, 0]])])
  for (let round = 0; round < 3; round++) {
    await burst(200)
    for (const stream of streams) stream.end('blocked')
    await settled()
    expect(connection.requestCount).toBeLessThanOrEqual(LIMITS.maxConcurrentStreams)
    send(streams.map(({ id }) => frames.reset(id as number, 0)))
    await expect.poll(() => streams.every(({ closed }) => closed)).toBe(true)
    streams.length = 0
  }
  connection.tick(performance.now())
  await expect.poll(() => connection.requestCount).toBe(0)
})

test('Http2Connection: a small piece of a body does not keep its whole read', async () => {
  const { connection, streams, send } = connected()
  send([frames.head(1, http2Head('POST', '/')), frames.head(3, http2Head('POST', '/'))])
  await expect.poll(() => streams).toHaveLength(2)
  const received = receiveStream(streams[0] as ServerHttp2Stream, [], true)
  const sizes: number[] = []
  const data = ({ buffer }: Uint8Array): void => void sizes.push(buffer.byteLength)
  new Http2RequestBody(connection, received, true).read({ data, end: () => {} })
  send([frames.data(1, 'a'), frames.data(3, 'b'.repeat(16_000))])
  await expect.poll(() => sizes).toEqual([1])
})

test('Http2Connection: a request behind a frame that ends the session is dropped', async () => {
  const { socket, connection, streams, send, burst } = connected()
  await burst(1)
  streams.pop()?.respond({}, { endStream: true })
  await expect.poll(() => connection.requestCount).toBe(0)
  const post = [frames.head(3, http2Head('POST', '/')), frames.data(3, 'a', { end: true })]
  send([frames.goAway(0, constants.NGHTTP2_INTERNAL_ERROR), ...post])
  await expect.poll(() => socket.destroyed).toBe(true)
  expect(streams).toEqual([])
})

test('Http2Connection: a request that crosses the notice of a leaving node is served', async () => {
  const { socket, connection, streams, send, burst } = connected()
  await burst(1)
  connection.leave()
  await expect.poll(() => socket.sent).toContain(goAway(2 ** 31 - 1))
  send([get(3)])
  await expect.poll(() => streams).toHaveLength(2)
})

test('Http2Connection: a new connection of a leaving node serves its first request', async () => {
  const { socket, connection, burst } = connected()
  connection.leave()
  await settled()
  expect(socket.sent).not.toContain(goAway(2 ** 31 - 1))
  await burst(1)
  await expect.poll(() => socket.sent).toContain(goAway(2 ** 31 - 1))
})

test.each(['node', 'client'])('Http2Connection: the %s closes behind a response', async (side) => {
  const { socket, connection, streams, send, burst } = connected()
  await burst(1)
  if (side === 'node') connection.close()
  else send([frames.goAway(0, 0)])
  await expect.poll(() => socket.sent).toContain(goAway(1))
  send([get(3)])
  await settled()
  // Node 20 cannot read a new stream safely on a session that is closed.
  expect(streams.map(({ session }) => session?.closed)).toEqual([false])
  streams[0]?.end('whole')
  await expect.poll(() => socket.hasEnded).toBe(true)
  expect(socket.sent).toContain('whole')
})

test('Http2Connection: the last frames of a closing connection are sent', async ({ skip }) => {
  if (process.version.startsWith('v20.19.')) skip('this Node drops them: install 20.20 or later')
  const { socket, connection, streams, burst } = connected()
  await burst(1)
  socket.stopReading()
  streams[0]?.write('a part')
  await expect.poll(() => socket.writableLength).toBeGreaterThan(0)
  connection.close()
  connection.abort(streams[0] as ServerHttp2Stream)
  await expect.poll(() => connection.requestCount).toBe(0)
  socket.readOn()
  await expect.poll(() => socket.hasEnded).toBe(true)
  expect(socket.sent).toContain(goAway(1))
  expect(socket.sent).toContain(frames.reset(1, 2).toString('latin1'))
})

/** Loses a client within its trailers and within a write. Nothing else refers to the socket. */
async function lostInTrailers(isAborted: boolean): Promise<WeakRef<FakeSocket>> {
  const socket = new FakeSocket()
  const post = frames.head(1, http2Head('POST', '/'))
  const trailers = frames.head(1, [['x-part', 'one']], { end: true, continues: true })
  socket.push(Buffer.concat([PREFACE, frames.settings(), post, trailers]))
  const streams: ServerHttp2Stream[] = []
  void new Http2Connection(socket.asSocket, LIMITS, {
    turn: new TurnFlush(),
    handler: {
      request: (_connection, { stream }) => void streams.push(stream),
      flooded: () => {},
      malformed: () => {},
      stalled: () => {},
    },
  })
  while (streams.length === 0) await nextTick()
  const stream = streams.pop() as ServerHttp2Stream
  socket.stopReading()
  stream.write('unsent')
  while (socket.writableLength === 0) await nextTick()
  if (isAborted) stream.destroy()
  await settled()
  return new WeakRef(socket.destroy())
}

test.each([false, true])('Http2Connection: a lost session is collected (%s)', async (isAborted) => {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as () => void
  const socket = await lostInTrailers(isAborted)
  const isCollected = (): boolean => {
    collect()
    return socket.deref() === undefined
  }
  await expect.poll(isCollected).toBe(true)
})
