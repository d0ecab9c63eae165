import fc from 'fast-check'
import { expect, test } from 'vitest'
import { LatencyHistogram } from './bench-stats.ts'

const durations = fc.array(fc.double({ min: 0.001, max: 60_000, noNaN: true }), { minLength: 1 })
const share = fc.double({ min: 0, max: 1, noNaN: true })

test('LatencyHistogram: a quantile exceeds the exact value by at most 1%', () => {
  fc.assert(
    fc.property(durations, share, (values, wanted) => {
      const histogram = new LatencyHistogram()
      for (const value of values) histogram.add(value)
      const sorted = [...values].sort((a, b) => a - b)
      const exact = sorted[Math.max(0, Math.ceil(wanted * sorted.length) - 1)] as number
      const found = histogram.quantileMs(wanted)
      expect(found / exact).toBeGreaterThan(0.999_999)
      expect(found / exact).toBeLessThan(1.010_1)
    }),
  )
})

test('LatencyHistogram: quantile 1 equals the maximum latency', () => {
  const histogram = new LatencyHistogram()
  for (const value of [3, 1, 7.123, 2]) histogram.add(value)
  expect(histogram.quantileMs(1)).toBe(7.123)
  expect(histogram.count).toBe(4)
})

test('LatencyHistogram: all quantiles are 0 when there are no samples', () => {
  expect(new LatencyHistogram().quantileMs(0.99)).toBe(0)
})
