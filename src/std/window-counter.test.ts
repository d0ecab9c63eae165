import { expect, test } from 'vitest'
import { WindowCounter } from './window-counter.ts'

test('WindowCounter: a counting window lasts one second from its first event', () => {
  const counter = new WindowCounter()
  const counts = [300, 1_299, 1_300, 5_700, 6_699].map((nowMs) => counter.add(nowMs))
  expect(counts).toEqual([1, 2, 1, 1, 2])
  expect(counter.resetsAtMs).toBe(6_700)
})

test('WindowCounter: one call can add several events to the count', () => {
  const counter = new WindowCounter()
  expect([counter.add(0, 3), counter.add(1, 4)]).toEqual([3, 7])
})
