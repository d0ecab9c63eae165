import { expect, test } from 'vitest'
import { RestartBackoff } from './worker-supervisor.ts'

test('RestartBackoff: the delay grows with each restart, and restarts stop after the fifth crash', () => {
  const deaths = new RestartBackoff()
  expect([0, 10, 20, 59_000, 59_999].map((nowMs) => deaths.nextDelayMs(nowMs))).toEqual([
    50,
    100,
    200,
    400,
    undefined,
  ])
})

test('RestartBackoff: a crash no longer counts toward the limit after one minute', () => {
  const deaths = new RestartBackoff()
  for (let nowMs = 0; nowMs < 600_000; nowMs += 20_000) {
    expect(deaths.nextDelayMs(nowMs)).toBeLessThanOrEqual(200)
  }
})
