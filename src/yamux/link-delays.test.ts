import { expect, test } from 'vitest'
import { LinkDelays } from './link-delays.ts'

/** The bytes needed after two probes, and then a mark behind 100 bytes a millisecond. */
function neededAfter(firstMs, secondMs) {
  const delays = new LinkDelays()
  const answer = (sentBytes, sentMs, rttMs) => {
    const note = { sentBytes, after: delays.latest }
    delays.measured({ note, rttMs, delayMs: rttMs }, sentBytes === 0, sentMs + rttMs)
  }
  answer(0, 0, firstMs)
  answer(0, 10_000, secondMs)
  answer(100_000, 11_000, secondMs)
  return delays.neededBytes
}

test('LinkDelays: while probes agree, the link needs only what its path holds', () => {
  expect(neededAfter(495, 500)).toBe(100 * 500)
})

test.each([30, 900])('LinkDelays: after a probe of %i ms, one of 500 shows a shared link', (ms) => {
  expect(neededAfter(ms, 500)).toBeGreaterThan(2 * 100 * 500)
})

test('LinkDelays: the steps of single packets on a slow link earn no allowance', () => {
  const delays = new LinkDelays()
  const answer = (sentBytes, sentMs, arrivedMs, isProbe = false) => {
    const note = { sentBytes, after: delays.latest }
    const delayMs = arrivedMs - sentMs
    delays.measured({ note, rttMs: delayMs + 300, delayMs }, isProbe, arrivedMs + 300)
  }
  // At 4 bytes a millisecond, a mark arrives when its packet of 1,448 bytes is whole.
  const arrivalOf = (sentBytes) => 300 + Math.ceil(sentBytes / 1_448) * 362
  answer(0, 0, 300, true)
  for (let bytes = 4_000; bytes <= 60_000; bytes += 1_000) {
    answer(bytes, (bytes - 4_000) / 4, arrivalOf(bytes))
  }
  expect(delays.neededBytes).toBeLessThan(4_096)
  // This probe shares its packet with the payload behind it.
  answer(60_000, 16_000, 16_662, true)
  expect(delays.neededBytes).toBeLessThan(6_000)
})
