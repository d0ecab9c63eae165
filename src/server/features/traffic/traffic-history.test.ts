import { expect, test } from 'vitest'
import { listReasons } from './outcome-reasons.ts'
import { TrafficHistory } from './traffic-history.ts'

test('counts stay in their step when steps arrive out of order', () => {
  const history = new TrafficHistory()
  for (const step of [1, 3, 2, 3, 3, 9]) history.addOutcome(step, 'denied')
  history.retain(2, 3)
  expect(history.getSteps()).toMatchObject([
    { step: 3, outcomes: { denied: 3 } },
    { step: 2, outcomes: { denied: 1 } },
  ])
})

test('reasons are bounded for each outcome, and expired ones free their slots', () => {
  const history = new TrafficHistory()
  const add = (step, outcome, detail) => {
    history.addOutcome(step, outcome)
    history.addReason(step, { outcome, detail })
  }
  const list = () => listReasons(history.getReasons(0), history.getTotals(0).outcomes, true)
  for (let i = 0; i < 1_000; i++) add(1, 'denied', `target ${i}`)
  add(1, 'no_agent', 'gone')
  expect(history.getReasons(0)).toHaveLength(11)
  expect(list().slice(0, 2)).toEqual([
    { outcome: 'denied', reason: 'other reasons', count: 990 },
    { outcome: 'no_agent', reason: 'gone', count: 1 },
  ])
  history.retain(2, 2)
  add(2, 'denied', 'new')
  expect(list()).toEqual([{ outcome: 'denied', reason: 'new', count: 1 }])
})
