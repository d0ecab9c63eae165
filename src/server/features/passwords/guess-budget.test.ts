import { expect, test } from 'vitest'
import { CLIENTS_MAX, GuessBudget, BURST_MS } from './guess-budget.ts'

test.each([5, 100, 400])(
  'GuessBudget: wrong passwords that take %i ms each to hash may use at most 10% ' +
    'of the bcrypt thread',
  (checkMs) => {
    const budget = new GuessBudget()
    let checkedMs = 0
    for (let nowMs = 0; nowMs < 600_000; nowMs += checkMs) {
      if (budget.isExhausted('a', nowMs)) continue
      budget.charge('a', checkMs, nowMs + checkMs)
      checkedMs += checkMs
      expect(budget.isExhausted('b', nowMs)).toBe(false)
    }
    expect(checkedMs).toBeGreaterThanOrEqual(60_000)
    expect(checkedMs).toBeLessThanOrEqual(60_000 + BURST_MS + checkMs)
  },
)

test('GuessBudget: always allows two wrong passwords, however slow the hash is', () => {
  const budget = new GuessBudget()
  const spent = [1, 2, 3].map(() => {
    budget.charge('a', 20_000, 0)
    return budget.isExhausted('a', 0)
  })
  expect(spent).toEqual([false, false, true])
})

test('GuessBudget: at capacity, evicts the client whose last password attempt is oldest', () => {
  const budget = new GuessBudget()
  for (let i = 0; i < 3; i++) budget.charge('first', BURST_MS, 0)
  for (let i = 1; i < CLIENTS_MAX; i++) budget.charge(`c${i}`, 1, 0)
  expect(budget.isExhausted('first', 0)).toBe(true)
  budget.charge('last', 1, 0)
  expect(budget.isExhausted('first', 0)).toBe(false)
})
