import { expect, test } from 'vitest'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import type { AccessRule } from './settings.ts'
import { BUCKETS_MAX, RuleRateLimiter } from './rule-rates.ts'

/** Endpoints have upstreams unless their names begin with `made-up`. */
function ratesOf(rate: string, processCount = 1) {
  const rates = new RuleRateLimiter({ processCount, isServed: (key) => !key.startsWith('made-up') })
  // A new object each time, as after a reload.
  const rule = () => ({ endpoint: '*', tenant: '', path: '', rate }) as AccessRule
  const take = (endpoint: string, nowMs: number) => rates.take(rule(), asRouteKey(endpoint), nowMs)
  return { rates, take }
}

test("RuleRateLimiter: allows a burst of one window's requests, then refills at a steady rate", () => {
  const { take } = ratesOf('3/m')
  expect([0, 0, 0, 0].map((nowMs) => take('a', nowMs))).toEqual([0, 0, 0, 20_000])
  expect([15_000, 20_000, 20_000].map((nowMs) => take('a', nowMs))).toEqual([5_000, 0, 20_000])
  expect(take('b', 20_000)).toBe(0)
})

test.each([
  ['7/s', 1, 7],
  ['100/s', 4, 25],
  ['1/s', 4, 1],
])(
  'RuleRateLimiter: a rate of %s split across %i processes gives each process a burst of %i',
  (rate, processes, count) => {
    const { take } = ratesOf(rate, processes)
    const waits = Array.from({ length: 200 }, () => take('a', 1_234.5))
    expect(waits.filter((waitMs) => waitMs === 0)).toHaveLength(count)
  },
)

test('RuleRateLimiter: unknown endpoints share one token bucket', () => {
  const { rates, take } = ratesOf('1/h')
  expect([take('made-up-1', 0), take('made-up-2', 0), take('a', 0)]).toEqual([0, 3_600_000, 0])
  expect(rates.size).toBe(2)
})

test('RuleRateLimiter: at capacity, only fully refilled token buckets are evicted', () => {
  const { rates, take } = ratesOf('1/m')
  for (let i = 0; i < BUCKETS_MAX + 10; i++) take(`served-${i}`, 0)
  expect(rates.size).toBe(BUCKETS_MAX + 1)
  expect(take('served-0', 30_000)).toBe(30_000)
  expect(take('another', 60_000)).toBe(0)
  expect(rates.size).toBe(1)
})
