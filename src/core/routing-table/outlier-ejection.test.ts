import { expect, test } from 'vitest'
import { OutlierEjection } from './outlier-ejection.ts'

const TIMES = { baseEjectionTimeMs: 1_000, ejectionTimeMaxMs: 30_000 }

/** Returns the node's remaining ejection time at `nowMs`, to the second. */
function lasts(ejections: OutlierEjection<string>, nowMs: number): number {
  let seconds = 0
  while (ejections.isEjected('n2', nowMs + seconds * 1_000)) seconds += 1
  return seconds
}

test('OutlierEjection: doubles the ejection duration with each consecutive failure, up to the maximum', () => {
  const ejections = new OutlierEjection<string>(TIMES)
  const durations: number[] = []
  for (let nowMs = 0, i = 0; i < 7; i++) {
    ejections.recordFailure('n2', nowMs)
    // A failure during the ejection changes nothing.
    ejections.recordFailure('n2', nowMs + 1)
    durations.push(lasts(ejections, nowMs))
    nowMs += lasts(ejections, nowMs) * 1_000
  }
  expect(durations).toEqual([1, 2, 4, 8, 16, 30, 30])
  expect(ejections.isEjected('n3', 0)).toBe(false)
})

test('OutlierEjection: resets the failure count on recovery or after 30 seconds without a failure', () => {
  const ejections = new OutlierEjection<string>(TIMES)
  ejections.recordFailure('n2', 0)
  ejections.recordFailure('n2', 1_000)
  ejections.recordRecovery('n2')
  expect(lasts(ejections, 1_000)).toBe(0)
  ejections.recordFailure('n2', 2_000)
  expect(lasts(ejections, 2_000)).toBe(1)
  ejections.recordFailure('n2', 33_000)
  expect(lasts(ejections, 33_000)).toBe(1)
})
