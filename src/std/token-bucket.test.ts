import fc from 'fast-check'
import { expect, test } from 'vitest'
import { bucketDebtMs, chargeBucket } from './token-bucket.ts'

test('token bucket: starts full and never refills beyond its capacity', () => {
  expect(bucketDebtMs(undefined, 500)).toBe(0)
  const fullAtMs = chargeBucket(undefined, 100, 500)
  expect([500, 560, 600, 9_000].map((nowMs) => bucketDebtMs(fullAtMs, nowMs))).toEqual([
    100, 40, 0, 0,
  ])
  expect(bucketDebtMs(chargeBucket(fullAtMs, 100, 9_000), 9_000)).toBe(100)
})

test('token bucket: behaves like a token counter under any sequence of charges and refunds', () => {
  const step = fc.record({ elapsedMs: fc.nat(300), costMs: fc.integer({ min: -200, max: 400 }) })
  fc.assert(
    fc.property(fc.array(step), (steps) => {
      const capacity = 1_000
      let tokens = capacity
      let fullAtMs
      let nowMs = 0
      for (const { elapsedMs, costMs } of steps) {
        nowMs += elapsedMs
        tokens = Math.min(capacity, Math.min(capacity, tokens + elapsedMs) - costMs)
        fullAtMs = chargeBucket(fullAtMs, costMs, nowMs)
        expect(capacity - bucketDebtMs(fullAtMs, nowMs)).toBe(tokens)
      }
    }),
  )
})
