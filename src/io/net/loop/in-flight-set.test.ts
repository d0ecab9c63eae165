import fc from 'fast-check'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { InFlightSet, type WithDeadline } from './in-flight-set.ts'

beforeEach(() => void vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'performance'] }))
afterEach(() => void vi.useRealTimers())

function timed(deadlineMs = Number.POSITIVE_INFINITY, expired = () => {}): WithDeadline {
  return { slot: 0, deadlineMs, expired }
}

test('InFlightSet: contains exactly the items that were added and not removed, for any order of operations', () => {
  fc.assert(
    fc.property(fc.array(fc.nat(20), { maxLength: 200 }), (picks) => {
      const people = Array.from({ length: 21 }, () => timed())
      const inFlight = new InFlightSet()
      const model = new Set<WithDeadline>()
      for (const pick of picks) {
        const person = people[pick] as WithDeadline
        if (model.delete(person)) {
          inFlight.remove(person)
        } else {
          model.add(person)
          inFlight.add(person)
        }
      }
      expect(inFlight.size).toBe(model.size)
      expect(new Set(inFlight.toArray())).toEqual(model)
    }),
  )
})

test('InFlightSet: removing an unknown item is a no-op', () => {
  const inFlight = new InFlightSet()
  const member = timed()
  inFlight.add(member)
  inFlight.remove(timed())
  expect(inFlight.toArray()).toEqual([member])
})

test('InFlightSet: each item expires once at its deadline, unless it was removed or has no deadline', () => {
  const log: string[] = []
  const inFlight = new InFlightSet()
  const nowMs = performance.now()
  const removed = timed(nowMs + 300, () => log.push('removed'))
  inFlight.add(timed(nowMs + 1_000, () => log.push('late')))
  inFlight.add(timed(nowMs + 300, () => log.push('early')))
  inFlight.add(timed(Number.POSITIVE_INFINITY, () => log.push('never')))
  inFlight.add(removed)
  inFlight.remove(removed)
  vi.advanceTimersByTime(299)
  expect(log).toEqual([])
  vi.advanceTimersByTime(200)
  expect(log).toEqual(['early'])
  vi.advanceTimersByTime(5_000)
  expect(log).toEqual(['early', 'late'])
})

test('an extended deadline is still enforced', () => {
  const log: string[] = []
  const inFlight = new InFlightSet()
  const member = timed(performance.now() + 300, () => log.push('expired'))
  inFlight.add(member)
  vi.advanceTimersByTime(200)
  member.deadlineMs = performance.now() + 300
  vi.advanceTimersByTime(250)
  expect(log).toEqual([])
  vi.advanceTimersByTime(250)
  expect(log).toEqual(['expired'])
})

test('no timer runs while nothing is in flight', () => {
  const inFlight = new InFlightSet()
  const member = timed()
  inFlight.add(member)
  inFlight.remove(member)
  vi.advanceTimersByTime(300)
  expect(vi.getTimerCount()).toBe(0)
})
