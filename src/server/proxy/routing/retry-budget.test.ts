import fc from 'fast-check'
import { expect, test } from 'vitest'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import { Metrics } from '#io/metrics/metrics.ts'
import { ENDPOINTS_MAX, RetryBudget, RETRY_TOKENS_MAX } from './retry-budget.ts'

const SHOP = asRouteKey('shop')
const SHARE = asRouteKey('public-ann--web')
const SHARES = { has: (routeKey) => routeKey === SHARE }

/** A budget with only the given number of retries left. */
function allowanceWith(saved: number): RetryBudget {
  const allowance = new RetryBudget(new Metrics(), SHARES)
  for (let i = saved; i < RETRY_TOKENS_MAX; i++) allowance.tryWithdraw(SHOP)
  return allowance
}

test('RetryBudget: accumulated retry tokens are capped at one burst', () => {
  const allowance = allowanceWith(RETRY_TOKENS_MAX)
  for (let i = 0; i < 100; i++) allowance.deposit(SHOP)
  const granted = Array.from({ length: RETRY_TOKENS_MAX + 5 }, () => allowance.tryWithdraw(SHOP))
  expect(granted.filter(Boolean)).toHaveLength(RETRY_TOKENS_MAX)
})

test('RetryBudget: during a long outage, retries are limited to a fraction of the requests', () => {
  fc.assert(
    fc.property(fc.array(fc.boolean(), { maxLength: 2_000 }), (failures) => {
      const allowance = allowanceWith(10)
      let retries = 0
      for (const fails of failures) {
        allowance.deposit(SHOP)
        if (fails && allowance.tryWithdraw(SHOP)) retries += 1
      }
      expect(retries).toBeLessThanOrEqual(failures.length * 0.2 + 10)
    }),
  )
})

test('RetryBudget: always grants retries if one request in five fails', () => {
  const allowance = allowanceWith(1)
  const granted = Array.from({ length: 1_000 }, (_, i) => {
    allowance.deposit(SHOP)
    return i % 5 !== 0 || allowance.tryWithdraw(SHOP)
  })
  expect(granted).not.toContain(false)
})

test('RetryBudget: counts granted and denied retries', async () => {
  const metrics = new Metrics()
  const allowance = new RetryBudget(metrics, SHARES)
  const granted = Array.from({ length: 1_001 }, () => allowance.tryWithdraw(SHOP))
  expect(granted.indexOf(false)).toBe(1_000)
  for (let i = 0; i < 5; i++) allowance.deposit(SHOP)
  expect(allowance.tryWithdraw(SHOP)).toBe(true)
  for (let i = 0; i < 1_002; i++) allowance.tryWithdraw(SHARE)
  const text = await metrics.text()
  expect(text).toContain('piko_proxy_share_retries_denied_total 2')
  expect(text).toContain('piko_proxy_retries_total{result="sent"} 2001')
  expect(text).toContain('piko_proxy_retries_total{result="denied"} 3')
})

test('RetryBudget: each endpoint has its own retry budget', () => {
  const allowance = allowanceWith(0)
  const other = asRouteKey('other')
  for (let i = 0; i < 100; i++) allowance.deposit(other)
  expect([allowance.tryWithdraw(SHOP), allowance.tryWithdraw(other)]).toEqual([false, true])
})

test('RetryBudget: tracks a bounded number of endpoints', () => {
  const allowance = allowanceWith(0)
  for (let i = 1; i < ENDPOINTS_MAX; i++) allowance.tryWithdraw(asRouteKey(`e${i}`))
  expect(allowance.tryWithdraw(SHOP)).toBe(false)
  allowance.tryWithdraw(asRouteKey('last'))
  expect(allowance.tryWithdraw(SHOP)).toBe(true)
})
