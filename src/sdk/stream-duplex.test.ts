import { once } from 'node:events'
import { createServer } from 'node:http'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { YamuxError } from '#core/yamux/errors.ts'
import { StreamDuplex } from './stream-duplex.ts'

const read = (connection) => connection.resume()

test.each([
  ['follows the buffered data', true, read, 'reply'],
  ['drops data that is not read in time', true, () => vi.advanceTimersByTime(10_000), ''],
  ['for lost access drops the buffered data', false, read, ''],
])('StreamDuplex: a reset %s', async (_, isAfterData, step, expected) => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => void vi.useRealTimers())
  let handler
  const stream = { attach: (next) => (handler = next), consumed() {}, resetAfterData() {} }
  const connection = new StreamDuplex(stream)
  let text = ''
  connection.pause().on('data', (chunk) => (text += chunk))
  const failed = once(connection, 'error')
  handler.data(Buffer.from('reply'))
  handler.reset(new YamuxError('reset', undefined, { isAfterData }))
  await Promise.resolve()
  step(connection)
  expect([(await failed)[0].code, text]).toEqual(['reset', expected])
})

/** A connection whose peer returns no flow-control credit, so that every write waits. */
function openStalled() {
  let handler
  const stream = {
    attach: (next) => (handler = next),
    receivedBytes: 0,
    write: () => false,
    consumed() {},
    end() {},
    resetAfterData() {},
  }
  const connection = new StreamDuplex(stream, { allowHalfOpen: true }).on('error', () => {})
  onTestFinished(() => void connection.destroy())
  const reset = () => handler.reset(new YamuxError('reset', undefined, { isAfterData: true }))
  return { connection, stream, handler, reset }
}

test.each([
  ['the peer resets the connection', ({ reset }) => reset()],
  ['the application destroys the connection', ({ connection }) => connection.destroy()],
])('StreamDuplex: waiting writes fail when %s', async (_, close) => {
  const opened = openStalled()
  const write = async (text) => new Promise((resolve) => opened.connection.write(text, resolve))
  const writes = [write('waiting'), write('queued')]
  close(opened)
  expect(await Promise.all(writes)).toMatchObject([{ code: 'reset' }, { code: 'reset' }])
})

test('StreamDuplex: node:http does not report an interrupted response as sent', async () => {
  const { connection, handler, reset } = openStalled()
  const server = createServer()
  server.emit('connection', connection)
  const requested = once(server, 'request')
  handler.data(Buffer.from('GET / HTTP/1.1\r\nHost: a\r\n\r\n'))
  const [, response] = await requested
  const isFinished = new Promise((resolve) => {
    response.once('close', () => resolve(response.writableFinished)).end('body')
  })
  reset()
  expect(await isFinished).toBe(false)
})

test('StreamDuplex: closes after the last response, although pipelined requests wait', async () => {
  const { connection, stream, handler } = openStalled()
  const server = createServer((_, response) => {
    response.setHeader('connection', 'close').end(Buffer.alloc(100_000))
  })
  server.emit('connection', connection)
  for (let i = 0; i < 4; i++) {
    handler.data(Buffer.from('GET / HTTP/1.1\r\nHost: a\r\n\r\n'))
    await new Promise(setImmediate)
  }
  expect(connection.readableLength).toBeGreaterThan(0)
  stream.peerEnded = true
  handler.end()
  stream.write = () => true
  handler.drain()
  await once(connection, 'close')
})

test('StreamDuplex: closes after the peer has ended an unread HEAD request', async () => {
  const { connection, stream, handler } = openStalled()
  createServer().emit('connection', connection)
  handler.data(Buffer.from('HEAD / HTTP/1.1\r\nHost: a\r\nContent-Length: 200000\r\n\r\n'))
  for (let i = 0; i < 2; i++) {
    await new Promise(setImmediate)
    handler.data(Buffer.alloc(100_000))
  }
  expect(connection.readableLength).toBe(100_000)
  stream.peerEnded = true
  handler.end()
  await once(connection, 'close')
})

test('StreamDuplex: limits the unread data that it accepts after the last response', async () => {
  const { connection, stream, handler } = openStalled()
  connection.destroySoon()
  const receive = async () => {
    stream.receivedBytes += 400_000
    handler.data(Buffer.alloc(400_000))
    await new Promise(setImmediate)
    return connection.readableLength
  }
  expect([await receive(), await receive()]).toEqual([0, 400_000])
})

test('StreamDuplex: an upload fails if the peer resets it and its reply is unread', async () => {
  const { connection, handler, reset } = openStalled()
  connection.pause()
  const upload = pipeline(Readable.from(['sent', 'discarded']), connection)
  handler.data(Buffer.from('full'))
  reset()
  await expect.poll(() => connection.writableEnded).toBe(true)
  await new Promise(setImmediate)
  expect(String(connection.read())).toBe('full')
  await expect(upload).rejects.toMatchObject({ code: 'reset' })
})
