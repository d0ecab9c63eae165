import { expect, test } from 'vitest'
import { STEP_COUNT, TrafficHistory } from './traffic-history.ts'

test('TrafficHistory: each time bucket holds the counter increments from its interval', () => {
  const history = new TrafficHistory([100, 3])
  history.sample([160, 3], 7)
  history.sample([160, 3], 8)
  history.sample([170, 5], 9)
  expect(history.getStepsSince(0)).toEqual([
    { step: 7, counts: [60, 0] },
    { step: 9, counts: [10, 2] },
  ])
  expect(history.getStepsSince(8)).toEqual([{ step: 9, counts: [10, 2] }])
})

test('TrafficHistory: at capacity, the newest time bucket overwrites the oldest', () => {
  const history = new TrafficHistory([0])
  for (let step = 1; step <= STEP_COUNT + 2; step++) history.sample([step], step)
  const steps = history.getStepsSince(0).map(({ step }) => step)
  expect([steps[0], steps.length, steps.at(-1)]).toEqual([3, STEP_COUNT, STEP_COUNT + 2])
})

test('TrafficHistory: a counter that was reset counts from zero', () => {
  const history = new TrafficHistory([100])
  history.sample([4], 1)
  expect(history.getStepsSince(0)).toEqual([{ step: 1, counts: [4] }])
})
