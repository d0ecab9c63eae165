import { expect, test } from 'vitest'
import { isStable } from '../../benchmarks/warm-up.ts'

test.each([
  ['a flat cost', true, [900, 300, 290, 295, 300, 292], 2_000],
  ['noise without a trend', true, [300, 220, 380, 400, 230, 340], 2_000],
  ['a falling cost with one spike', false, [1_300, 900, 600, 500, 1_400, 300], 2_000],
  ['a plateau after few requests', false, [900, 900, 900, 900, 900, 900], 200],
  ['too few samples', false, [80, 80, 80, 80, 80], 20_000],
])('isStable: %s gives %s', (_, expected, costs, units) => {
  expect(isStable(costs.map((cpuUs) => ({ cpuUs, units })))).toBe(expected)
})
