import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { ServingDrain } from './serving-drain.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

function createWork(state = {}) {
  const progress = {
    isComplete: false,
    isOpenEnded: true,
    transferredBytes: 0,
    hasBackpressure: false,
    ...state,
  }
  return { progress, abort: vi.fn<() => void>() }
}

async function measureWait(drain, shouldCloseIdle = true) {
  const startedAtMs = performance.now()
  const waitedMs = drain
    .waitForExistingWork({ gracePeriodMs: 60_000, shouldCloseIdle })
    .then(() => performance.now() - startedAtMs)
  await vi.advanceTimersByTimeAsync(61_000)
  return waitedMs
}

test.each([
  ['an idle connection', 5_000, {}, true],
  ['an idle connection under an explicit grace period', 60_000, {}, false],
  ['a request that waits for its response', 60_000, { isOpenEnded: false }, true],
  ['a stream with a slow reader', 60_000, { hasBackpressure: true }, true],
])('ServingDrain: %s delays the exit by %i ms', async (_, expectedMs, state, shouldCloseIdle) => {
  const work = createWork(state)
  expect(await measureWait(new ServingDrain(() => [work]), shouldCloseIdle)).toBe(expectedMs)
})

test('ServingDrain: an active transfer delays the exit until it completes, and newer work does not', async () => {
  const transfer = createWork()
  const inFlight = [transfer]
  setInterval(() => {
    transfer.progress.transferredBytes += 1
    transfer.progress.isComplete = transfer.progress.transferredBytes === 10
    inFlight.push(createWork({ isOpenEnded: false }))
  }, 2_999)
  expect(await measureWait(new ServingDrain(() => [...inFlight]))).toBe(30_000)
})

test('ServingDrain: the final drain aborts existing work at once, and gives newer requests 3 s', async () => {
  const [idle, request] = [createWork(), createWork({ isOpenEnded: false })]
  let inFlight = [idle]
  const drain = new ServingDrain(() => inFlight)
  await measureWait(drain)
  expect(idle.abort).not.toHaveBeenCalled()
  inFlight = [request]
  drain.startFinalDrain()
  expect(idle.abort).toHaveBeenCalledOnce()
  await vi.advanceTimersByTimeAsync(2_999)
  expect(request.abort).not.toHaveBeenCalled()
  await vi.advanceTimersByTimeAsync(1)
  expect(request.abort).toHaveBeenCalledOnce()
})
