import { expect, test } from 'vitest'
import { WindowGrowthBudget } from './growth-budget.ts'

test('WindowGrowthBudget: buffered bytes count toward the window growth limit, and exceeding the limit only denies growth', () => {
  const budget = new WindowGrowthBudget(100)
  budget.adjustBufferedBytes(40)
  expect([budget.grow(61), budget.grow(60), budget.grow(1)]).toEqual([false, true, false])
  budget.adjustBufferedBytes(500)
  expect([budget.grow(-60), budget.grow(1)]).toEqual([true, false])
  budget.adjustBufferedBytes(-540)
  expect(budget.grow(100)).toBe(true)
})
