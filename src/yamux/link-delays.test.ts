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
