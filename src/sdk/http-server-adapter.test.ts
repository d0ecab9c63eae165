import { once } from 'node:events'
import { createServer } from 'node:http'
import { expect, onTestFinished, test } from 'vitest'
import { YamuxError } from '#core/yamux/errors.ts'
import { Connection } from './connection.ts'

/** A connection whose peer returns no flow-control credit, so that every write waits. */
function openStalled() {
  let handler
  const stream = {
    attach: (next) => (handler = next),
    receivedBytes: 0,
    write: () => false,
    consumed() {},
    confirm() {},
    end() {},
    resetAfterData() {},
  }
  const connection = new Connection(stream, { allowHalfOpen: true })
  onTestFinished(() => void connection.destroy())
  const reset = () => handler.reset(new YamuxError('reset', undefined, { isAfterData: true }))
  return { connection, stream, handler, reset }
}

test('HttpServerAdapter: node:http does not report an interrupted response as sent', async () => {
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

test('HttpServerAdapter: closes after the last response, although pipelined requests wait', async () => {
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

test('HttpServerAdapter: closes after the peer has ended an unread HEAD request', async () => {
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

test('HttpServerAdapter: limits the unread data that it accepts after the last response', async () => {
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
