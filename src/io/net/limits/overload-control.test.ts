import { expect, onTestFinished, test, vi } from 'vitest'
import { HANDSHAKE_INTERVAL_MS, OverloadControl, RECOVERY_MS } from './overload-control.ts'

/** An event loop whose iterations take a millisecond each. */
function setUp() {
  const immediates = []
  vi.useFakeTimers({ toFake: ['setTimeout', 'performance'] })
  vi.stubGlobal('setImmediate', (callback) => immediates.push(callback))
  onTestFinished(() => void vi.unstubAllGlobals().useRealTimers())
  const overload = new OverloadControl(() => {})
  const runFor = (durationMs, poll) => {
    for (let i = 0; i < durationMs; i++) {
      poll?.(overload)
      vi.advanceTimersByTime(1)
      for (const callback of immediates.splice(0)) callback()
    }
  }
  return { overload, runFor }
}

/** Acts as a queue that never empties, and counts its batches. */
function keepBusy(schedule) {
  const queue = { batchCount: 0 }
  const runBatch = () => {
    queue.batchCount += 1
    schedule(runBatch)
  }
  schedule(runBatch)
  return queue
}

test.each([
  ['accepted', (overload) => overload.onAccepted()],
  ['handed off', (overload) => overload.onHandoff(true)],
])("OverloadControl: clients overtake agents while a fleet's connections are %s", (_, accept) => {
  const { overload, runFor } = setUp()
  const started = []
  overload.agentWork.schedule(() => started.push('agents'))
  overload.schedule(() => started.push('clients'))
  runFor(1_000, accept)
  expect(started).toEqual(['clients'])
  runFor(100)
  expect(started).toEqual(['clients', 'agents'])
})

test.each([
  ['has shed nothing', undefined, 1_000],
  ['has just shed a request', 0, 1_000 / HANDSHAKE_INTERVAL_MS],
  ['has recovered', RECOVERY_MS, 1_000],
])("OverloadControl: clients' handshakes in a busy process that %s", (_, shedAgoMs, count) => {
  const { overload, runFor } = setUp()
  if (shedAgoMs !== undefined) overload.onRequestShed()
  runFor(shedAgoMs ?? 0)
  const schedulers = [
    overload.scheduleRequests,
    overload.scheduleHandshakes,
    overload.agentWork.schedule,
  ]
  const queues = schedulers.map(keepBusy)
  runFor(1_000)
  expect(queues.map(({ batchCount }) => batchCount)).toEqual([1_000, count, 1_000])
})

test('OverloadControl: a recovering process does not delay handshakes while no request waits', () => {
  const { overload, runFor } = setUp()
  overload.onRequestShed()
  overload.scheduleRequests(() => {})
  const handshakes = keepBusy(overload.scheduleHandshakes)
  runFor(100)
  expect(handshakes.batchCount).toBe(100)
})

test('OverloadControl: requests yield to accepts only until one has been shed', () => {
  const { overload, runFor } = setUp()
  const accept = () => overload.onAccepted()
  const before = keepBusy(overload.scheduleRequests)
  runFor(100, accept)
  overload.onRequestShed()
  const after = keepBusy(overload.scheduleRequests)
  runFor(100, accept)
  expect([before.batchCount, after.batchCount]).toEqual([0, 100])
})
