import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { expect, onTestFinished, test, vi } from 'vitest'
import { disableReadAhead, writeOrNotify } from './tickless-io.ts'

/** More than the kernel buffers for a loopback connection. */
const LARGE = Buffer.alloc(32 * 1024 * 1024)

async function connectPair() {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const writer = connect(server.address().port, '127.0.0.1').on('error', () => {})
  const [[reader]] = await Promise.all([once(server, 'connection'), once(writer, 'connect')])
  server.close()
  onTestFinished(() => [writer, reader].forEach((socket) => socket.destroy()))
  return { writer, reader }
}

test('writeOrNotify: calls back only for a write that the kernel did not take at once', async () => {
  const { writer, reader } = await connectPair()
  const onSmall = vi.fn()
  expect(writeOrNotify(writer, Buffer.from('a'), onSmall)).toBe(true)
  const written = new Promise((resolve) => {
    expect(writeOrNotify(writer, LARGE, resolve)).toBe(false)
  })
  reader.resume()
  expect(await written).toBeFalsy()
  expect([writer.writableLength, onSmall.mock.calls]).toEqual([0, []])
})

test('writeOrNotify: reports a write that fails later, and one to a closed socket', async () => {
  const { writer, reader } = await connectPair()
  const write = async (bytes) =>
    new Promise((resolve) => void writeOrNotify(writer, bytes, resolve))
  const written = write(LARGE)
  reader.resetAndDestroy()
  expect(await written).toBeInstanceOf(Error)
  expect(await write(Buffer.from('a'))).toBeInstanceOf(Error)
})

test('disableReadAhead: a socket that pauses after every chunk still delivers everything', async () => {
  const { writer, reader } = await connectPair()
  let byteCount = 0
  reader.on('data', ({ length }) => {
    disableReadAhead(reader)
    byteCount += length
    reader.pause()
    setImmediate(() => reader.resume())
  })
  writer.end(LARGE)
  await once(reader, 'end')
  expect(byteCount).toBe(LARGE.length)
})
