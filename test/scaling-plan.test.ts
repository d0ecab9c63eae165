import { expect, test } from 'vitest'
import { planOf } from '../benchmarks/scaling-plan.ts'

/** The cores of `npm run bench:scaling`, on machines that are larger than those of tests. */

const coresOf = (count: number) => Array.from({ length: count }, (_, core) => core)

test('bench:scaling: on 64 cores the node has up to half, and shares none', () => {
  const plans = planOf(coresOf(64))
  expect(plans.map(({ workers }) => workers)).toEqual([1, 2, 4, 8, 16, 32])
  for (const { workers, node, others, isShared } of plans) {
    expect([node.length, others.length, isShared]).toEqual([workers, 64 - workers, false])
    expect(others.some((core) => node.includes(core))).toBe(false)
  }
})

test('bench:scaling: on 2 cores there are two numbers, and the second shares its cores', () => {
  expect(planOf([4, 5])).toEqual([
    { workers: 1, node: [4], others: [5], isShared: false },
    { workers: 2, node: [4, 5], others: [4, 5], isShared: true },
  ])
})

test('bench:scaling: numbers that the machine cannot measure are refused', () => {
  expect(() => planOf([0])).toThrow('needs two processor cores')
  expect(() => planOf(coresOf(4), [5])).toThrow('--workers takes numbers from 1 to 4')
})
