import { expect, test } from 'vitest'
import { LinkDelays } from './link-delays.ts'

/**
 * Returns `neededBytes` after two probes and then a marker at a rate of 100 bytes per millisecond.
 */
function neededAfter(firstMs, secondMs) {
  const delays = new LinkDelays()
  const answer = (sentBytes, sentMs, rttMs) => {
    const metadata = { sentBytes, previousArrival: delays.latestArrival }
    delays.addSample({ metadata, rttMs, delayMs: rttMs }, sentBytes === 0, sentMs + rttMs)
  }
  answer(0, 0, firstMs)
  answer(0, 10_000, secondMs)
  answer(100_000, 11_000, secondMs)
  return delays.neededBytes
}

test('LinkDelays: while RTT probes are consistent, the required in-flight bytes equal the bandwidth-delay product', () => {
  expect(neededAfter(495, 500)).toBe(100 * 500)
})

test.each([30, 900])(
  'LinkDelays: an RTT probe of 500 ms after a probe of %i ms indicates a shared link',
  (ms) => {
    expect(neededAfter(ms, 500)).toBeGreaterThan(2 * 100 * 500)
  },
)

test('LinkDelays: packet serialization delay on a slow link does not count as jitter', () => {
  const delays = new LinkDelays()
  const answer = (sentBytes, sentMs, arrivedMs, isProbe = false) => {
    const metadata = { sentBytes, previousArrival: delays.latestArrival }
    const delayMs = arrivedMs - sentMs
    delays.addSample({ metadata, rttMs: delayMs + 300, delayMs }, isProbe, arrivedMs + 300)
  }
  // At 4 bytes per millisecond, a marker arrives once its whole 1,448-byte packet has.
  const arrivalOf = (sentBytes) => 300 + Math.ceil(sentBytes / 1_448) * 362
  answer(0, 0, 300, true)
  for (let bytes = 4_000; bytes <= 60_000; bytes += 1_000) {
    answer(bytes, (bytes - 4_000) / 4, arrivalOf(bytes))
  }
  expect(delays.neededBytes).toBeLessThan(4_096)
  // This probe shares its packet with the payload that follows it.
  answer(60_000, 16_000, 16_662, true)
  expect(delays.neededBytes).toBeLessThan(6_000)
})
