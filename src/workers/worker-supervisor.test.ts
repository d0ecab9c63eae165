import { expect, test } from 'vitest'
import { WorkerDeaths } from './worker-supervisor.ts'

test('RestartBackoff: each restart waits longer, and the fifth death gives up', () => {
  const deaths = new WorkerDeaths()
  expect([0, 10, 20, 59_000, 59_999].map((nowMs) => deaths.delayAfter(nowMs))).toEqual([
    50,
    100,
    200,
    400,
    undefined,
  ])
})

test('RestartBackoff: forgets a death after a minute', () => {
  const deaths = new WorkerDeaths()
  for (let nowMs = 0; nowMs < 600_000; nowMs += 20_000) {
    expect(deaths.delayAfter(nowMs)).toBeLessThanOrEqual(200)
  }
})
