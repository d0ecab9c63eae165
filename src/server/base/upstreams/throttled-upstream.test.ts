import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { YamuxError } from '#core/yamux/errors.ts'
import type { Stream, StreamHandler } from '#core/yamux/stream.ts'
import { BandwidthLimiter } from './bandwidth-limiter.ts'
import { ThrottledUpstream } from './throttled-upstream.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const RATE = 100_000
const bytes = (count: number) => new Uint8Array(count)

/** A paced stream without a connection. Calls to its peer and consumer are recorded. */
function start(rate = new BandwidthLimiter(RATE)) {
  const calls: string[] = []
  let peer: StreamHandler | undefined
  let hasRoom = true
  const inner: Stream = {
    id: 1,
    isClosed: false,
    peerEnded: false,
    receivedBytes: 0,
    queuedBytes: 0,
    attach: () => {},
    flushOpen: () => calls.push('open'),
    write: ({ length }) => (calls.push(`write ${length}`), hasRoom),
    writeBorrowed: ({ length }) => (calls.push(`lent ${length}`), hasRoom),
    end: () => calls.push('end'),
    finish: () => calls.push('finish'),
    reset: () => calls.push('reset'),
    decline: () => calls.push('decline'),
    confirm() {},
    consumed: (count) => calls.push(`credit ${count}`),
  }
  const handler: StreamHandler = {
    data: ({ length }) => calls.push(`data ${length}`),
    end: () => calls.push('ended'),
    drain: () => calls.push('drain'),
    reset: ({ code }) => calls.push(`lost: ${code}`),
  }
  const upstream = {
    canOpenStream: true,
    open: (given: StreamHandler) => {
      peer = given
      return inner
    },
  }
  const stream = new ThrottledUpstream(upstream, rate).open(handler) as Stream
  return {
    rate,
    calls,
    stream,
    peer: peer as unknown as StreamHandler,
    fill: () => void (hasRoom = false),
  }
}

test('ThrottledUpstream: forwards all calls unchanged while under the bandwidth limit', () => {
  const { calls, stream, peer } = start()
  stream.flushOpen()
  expect(stream.write(bytes(1_000))).toBe(true)
  peer.data(bytes(2_000))
  stream.consumed(2_000)
  peer.end()
  stream.end()
  expect(calls).toEqual(['open', 'write 1000', 'data 2000', 'credit 2000', 'ended', 'end'])
})

test('ThrottledUpstream: delivers received data immediately but delays its flow control credit', () => {
  const { calls, stream, peer } = start()
  peer.data(bytes(200_000))
  stream.consumed(150_000)
  stream.consumed(50_000)
  vi.advanceTimersByTime(990)
  expect(calls).toEqual(['data 200000'])
  vi.advanceTimersByTime(20)
  expect(calls).toEqual(['data 200000', 'credit 200000'])
})

test('ThrottledUpstream: a writer that exceeds the bandwidth limit must wait for the drain event', () => {
  const { calls, stream } = start()
  expect(stream.write(bytes(150_000))).toBe(false)
  vi.advanceTimersByTime(490)
  expect(calls).toEqual(['write 150000'])
  vi.advanceTimersByTime(20)
  expect(calls).toEqual(['write 150000', 'drain'])
})

test('ThrottledUpstream: the drain event fires once, after both the bandwidth limit and the stream allow writing', () => {
  const { calls, stream, peer, fill } = start()
  fill()
  stream.write(bytes(150_000))
  vi.advanceTimersByTime(10_000)
  expect(calls).toEqual(['write 150000'])
  peer.drain()
  expect(calls).toEqual(['write 150000', 'drain'])
})

test('ThrottledUpstream: throttled streams resume one at a time', () => {
  const rate = new BandwidthLimiter(RATE)
  const all = Array.from({ length: 4 }, () => start(rate))
  for (const { peer, stream } of all) {
    peer.data(bytes(100_000))
    stream.consumed(100_000)
  }
  const credited = () => all.filter(({ calls }) => calls.includes('credit 100000')).length
  // The first stream was within the limit, and its next bytes are reserved as well.
  expect(credited()).toBe(1)
  vi.advanceTimersByTime(4_010)
  expect(credited()).toBe(2)
  vi.advanceTimersByTime(1_000)
  expect(credited()).toBe(3)
})

test('ThrottledUpstream: refunds unused reserved bytes when a stream ends', () => {
  const { rate, stream, peer } = start()
  peer.data(bytes(100_000))
  stream.consumed(100_000)
  expect(rate.isInDebt).toBe(true)
  peer.reset(new YamuxError('reset', 'gone'))
  expect(rate.isInDebt).toBe(false)
})
