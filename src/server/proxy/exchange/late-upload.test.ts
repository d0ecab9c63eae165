import { expect, onTestFinished, test, vi } from 'vitest'
import { LateUpload } from './late-upload.ts'

function start() {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'performance'] })
  onTestFinished(() => void vi.useRealTimers())
  const calls = []
  const record = (name) => () => void calls.push(name)
  const stream = { queuedBytes: 0, end: record('end'), reset: record('reset') }
  const flags = { isDraining: false, isClientClosed: false }
  const upload = new LateUpload({
    stream,
    body: { discard: record('discard') },
    isDraining: () => flags.isDraining,
    isClientClosed: () => flags.isClientClosed,
    onStopped: record('stopped'),
  })
  return { upload, stream, flags, calls }
}

const DROPPED = ['reset', 'discard', 'stopped']

test('LateUpload: a pause of over 2 s drops the rest', () => {
  const { calls } = start()
  vi.advanceTimersByTime(2_000)
  expect(calls).toEqual([])
  vi.advanceTimersByTime(100)
  expect([calls, vi.getTimerCount()]).toEqual([DROPPED, 0])
})

test('LateUpload: an endless upload is dropped after 10 s', () => {
  const { upload, calls } = start()
  for (let second = 0; second < 10; second++) {
    expect(calls).toEqual([])
    upload.onProgress()
    vi.advanceTimersByTime(1_000)
  }
  expect(calls).toEqual(DROPPED)
})

test.each(['isDraining', 'isClientClosed'])('LateUpload: %s drops the rest', (flag) => {
  const { flags, calls } = start()
  flags[flag] = true
  vi.advanceTimersByTime(100)
  expect(calls).toEqual(DROPPED)
})

test.each([
  ['is sent after the client has left', 0, ['end', 'stopped']],
  ['is dropped if the upstream does not read it', 1, ['end', 'reset', 'stopped']],
])('LateUpload: the queued end of a body %s', (_, queuedBytes, expected) => {
  const { upload, stream, flags, calls } = start()
  stream.queuedBytes = 1
  upload.onWritten()
  upload.onClientClosed()
  flags.isClientClosed = true
  vi.advanceTimersByTime(1_000)
  stream.queuedBytes = queuedBytes
  vi.advanceTimersByTime(2_000)
  expect(calls).toEqual(expected)
})
