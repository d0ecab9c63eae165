import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { LowPriorityScheduler } from './low-priority-scheduler.ts'

const immediates = []

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'performance'] })
  vi.stubGlobal('setImmediate', (callback) => immediates.push(callback))
})

afterEach(() => {
  immediates.length = 0
  vi.unstubAllGlobals()
  vi.useRealTimers()
})

/** A scheduler with endless work, whose batches take 4 ms. */
function setUp() {
  const scheduler = new LowPriorityScheduler()
  const work = { batches: 0 }
  const runBatch = () => {
    work.batches += 1
    vi.advanceTimersByTime(4)
    scheduler.schedule(runBatch)
  }
  scheduler.schedule(runBatch)
  /** Runs event-loop iterations of 1 ms, and returns the number of batches that ran. */
  const runFor = (durationMs, poll = () => {}) => {
    const [before, endMs] = [work.batches, performance.now() + durationMs]
    while (performance.now() < endMs) {
      poll()
      vi.advanceTimersByTime(1)
      for (const callback of immediates.splice(0)) callback()
    }
    return work.batches - before
  }
  return { scheduler, runFor }
}

test('LowPriorityScheduler: runs a batch in every iteration that accepts no connection', () => {
  const { scheduler, runFor } = setUp()
  expect(runFor(200, () => scheduler.onAccepted())).toBe(0)
  expect(runFor(50)).toBe(10)
})

test.each([
  ['accepted', (scheduler) => scheduler.onAccepted()],
  ['handed off', (scheduler) => scheduler.onHandoff(true)],
])('LowPriorityScheduler: batches get half of the time in a flood of %s connections', (_, add) => {
  const { scheduler, runFor } = setUp()
  runFor(2_100, () => add(scheduler))
  const batchMs = runFor(1_000, () => add(scheduler)) * 5
  expect(batchMs).toBeGreaterThanOrEqual(490)
  expect(batchMs).toBeLessThan(700)
})

test('LowPriorityScheduler: waits only briefly for an announced connection', () => {
  const { scheduler, runFor } = setUp()
  scheduler.onHandoff(true)
  expect([runFor(15), runFor(15) > 0]).toEqual([0, true])
})

test('LowPriorityScheduler: reports a flood while the listen backlog never empties', () => {
  const { scheduler, runFor } = setUp()
  runFor(5_100, () => scheduler.onAccepted())
  expect(scheduler.isFlooded).toBe(true)
  runFor(5)
  expect(scheduler.isFlooded).toBe(false)
})
