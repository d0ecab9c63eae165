import { expect, onTestFinished, test, vi } from 'vitest'
import { OverloadControl } from './overload-control.ts'

test.each([
  ['accepted', (overload) => overload.onAccepted()],
  ['handed off', (overload) => overload.onHandoff(true)],
])("OverloadControl: clients overtake agents while a fleet's connections are %s", (_, accept) => {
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
  const started = []
  overload.agentWork.schedule(() => started.push('agents'))
  overload.schedule(() => started.push('clients'))
  runFor(1_000, accept)
  expect(started).toEqual(['clients'])
  runFor(100)
  expect(started).toEqual(['clients', 'agents'])
})
