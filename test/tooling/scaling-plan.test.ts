import { expect, test } from 'vitest'
import { buildPlans } from '../../benchmarks/scaling-plan.ts'

/** The cores of `npm run bench:scaling`, on machines that are larger than those of tests. */

const coresOf = (count: number) => Array.from({ length: count }, (_, core) => core)

test('bench:scaling: on 64 cores, the node gets up to 32 dedicated cores', () => {
  const plans = buildPlans(coresOf(64))
  expect(plans.map(({ workers }) => workers)).toEqual([1, 2, 4, 8, 16, 32])
  for (const { workers, node, others, isShared } of plans) {
    expect([node.length, others.length, isShared]).toEqual([workers, 64 - workers, false])
    expect(others.some((core) => node.includes(core))).toBe(false)
  }
})

test('bench:scaling: on 2 cores, it plans 1 worker on a dedicated core and 2 workers on shared cores', () => {
  expect(buildPlans([4, 5])).toEqual([
    { workers: 1, node: [4], others: [5], isShared: false },
    { workers: 2, node: [4, 5], others: [4, 5], isShared: true },
  ])
})

test('bench:scaling: rejects a single-core machine, and more workers than cores', () => {
  expect(() => buildPlans([0])).toThrow('needs two processor cores')
  expect(() => buildPlans(coresOf(4), [5])).toThrow('--workers takes numbers from 1 to 4')
})
