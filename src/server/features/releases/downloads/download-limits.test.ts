import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { LAG_MS_MAX, BYTES_PER_SECOND_MIN, DownloadLimits } from './download-limits.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const PIECE = new Uint8Array(BYTES_PER_SECOND_MIN)

/** A client that takes `pauseMs` for each of 200 pieces. */
function download(limits, pauseMs) {
  const end = new AbortController()
  const seen = { pieces: 0, isTruncated: false }
  const abort = () => {
    seen.isTruncated = true
    end.abort()
  }
  const read = async () => {
    const pieces = () => Array.from({ length: 200 }, () => PIECE)
    for await (const _piece of limits.throttle(pieces, {
      address: '',
      signal: end.signal,
      abort,
    })) {
      seen.pieces += 1
      if (pauseMs > 0) await vi.advanceTimersByTimeAsync(pauseMs)
    }
    end.abort()
  }
  return { seen, ended: read() }
}

test("DownloadLimits: downloads share the process's bandwidth limit, and throttling does not abort them", async () => {
  const limits = new DownloadLimits({ processCount: 2, bytesPerSecond: () => PIECE.length })
  const both = [download(limits, 0).seen, download(limits, 0).seen]
  await vi.advanceTimersByTimeAsync(399_000)
  expect(both).toEqual([0, 1].map(() => ({ pieces: 100, isTruncated: false })))
})

test.each([
  [1_000, { pieces: 200, isTruncated: false }],
  [2_000, { pieces: 59, isTruncated: true }],
  [LAG_MS_MAX + 1, { pieces: 1, isTruncated: true }],
])(
  'DownloadLimits: enforces a minimum speed (%d ms to read one second of data)',
  async (ms, expected) => {
    const limits = new DownloadLimits({ processCount: 1, bytesPerSecond: () => 2 ** 40 })
    const { seen, ended } = download(limits, ms)
    await ended
    expect(seen).toEqual(expected)
  },
)

test('DownloadLimits: treats the addresses in one IPv6 network as one client', () => {
  const limits = new DownloadLimits({ processCount: 4, bytesPerSecond: () => 1 })
  const { signal } = new AbortController()
  const admit = (address) => limits.admit({ address, signal, abort() {} })
  const outcomes = ['2001:db8::1', '2001:db8::2', '2001:db8:1::1'].map(admit)
  expect(outcomes).toEqual([undefined, 'client', undefined])
})
