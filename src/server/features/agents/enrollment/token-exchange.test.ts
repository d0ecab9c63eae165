import { expect, test } from 'vitest'
import { FailureLimiter } from './token-exchange.ts'

test('FailureLimiter: ten failures block only the offending IP, and only for the rest of the one-second window', () => {
  const limit = new FailureLimiter()
  for (let i = 0; i < 9; i++) limit.add('a', 0)
  expect(limit.isExceeded('a', 0)).toBe(false)
  limit.add('a', 0)
  expect([limit.isExceeded('a', 999), limit.isExceeded('b', 999)]).toEqual([true, false])
  expect(limit.isExceeded('a', 1_000)).toBe(false)
})
