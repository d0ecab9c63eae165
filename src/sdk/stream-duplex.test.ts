import { once } from 'node:events'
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
function openStalled({ allowHalfOpen = true } = {}) {
  let handler
  const stream = {
    attach: (next) => (handler = next),
    receivedBytes: 0,
    write: () => false,
    consumed() {},
    end() {},
    resetAfterData() {},
  }
  const connection = new StreamDuplex(stream, { allowHalfOpen }).on('error', () => {})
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

/** A connection that has received a reply and a FIN, and whose peer was then destroyed. */
function openAbandoned({ allowHalfOpen }) {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => void vi.useRealTimers())
  const { connection, handler, reset } = openStalled({ allowHalfOpen })
  const events = []
  for (const name of ['end', 'finish', 'error']) connection.on(name, () => events.push(name))
  const closed = new Promise((resolve) => connection.once('close', () => resolve(events)))
  handler.data(Buffer.from('reply'))
  handler.end()
  reset()
  return { connection, closed }
}

const writeTwice = (connection) => connection.write('a', () => connection.write('b'))

test.each([
  ['only reads closes cleanly', false, () => {}, ['end', 'finish']],
  ['writes once closes cleanly', false, (connection) => connection.write('a'), ['end', 'finish']],
  ['writes twice gets an error', false, writeTwice, ['end', 'error']],
  ['stays half-open gets an error', true, () => {}, ['end', 'error']],
  [
    'is half-open and ends closes cleanly',
    true,
    (connection) => connection.end(),
    ['finish', 'end'],
  ],
])(
  "StreamDuplex: after the peer's FIN and reset, a side that %s",
  async (_, allowHalfOpen, step, events) => {
    const { connection, closed } = openAbandoned({ allowHalfOpen })
    step(connection)
    await new Promise(setImmediate)
    expect(String(connection.read())).toBe('reply')
    expect([await closed, vi.getTimerCount()]).toEqual([events, 0])
  },
)

test("StreamDuplex: after the peer's FIN and reset, fails once nothing is read for 10 s", async () => {
  const { connection, closed } = openAbandoned({ allowHalfOpen: false })
  for (const letter of 'rep') {
    vi.advanceTimersByTime(9_999)
    expect([connection.destroyed, String(connection.read(1))]).toEqual([false, letter])
  }
  vi.advanceTimersByTime(10_000)
  expect(await closed).toEqual(['error'])
})
