import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { CoarseTimer } from './coarse-timer.ts'

beforeEach(() => {
  vi.useFakeTimers()
})

afterEach(() => {
  vi.useRealTimers()
})

const member = () => ({ ticks: 0, tick: vi.fn<(nowMs: number) => void>() })

test('CoarseTimer: fires once per second for each registered item', () => {
  const timer = new CoarseTimer()
  const members = Array.from({ length: 50 }, member)
  for (const each of members) timer.add(each)
  vi.advanceTimersByTime(3_000)
  expect(members.map(({ tick }) => tick.mock.calls.length)).toEqual(members.map(() => 3))
})

test('CoarseTimer: ticks for different items are staggered across the second', () => {
  const timer = new CoarseTimer()
  const members = Array.from({ length: 640 }, member)
  for (const each of members) timer.add(each)
  const ticked = () => members.reduce((sum, { tick }) => sum + tick.mock.calls.length, 0)
  for (let beat = 1; beat <= 10; beat++) {
    vi.advanceTimersByTime(100)
    expect(ticked()).toBe(beat * 64)
  }
})

test('CoarseTimer: does not fire for a removed item, and removing it twice is a no-op', () => {
  const timer = new CoarseTimer()
  const [stays, leaves] = [member(), member()]
  timer.add(stays)
  const leave = timer.add(leaves)
  leave()
  leave()
  vi.advanceTimersByTime(1_000)
  expect([stays.tick.mock.calls.length, leaves.tick.mock.calls.length]).toEqual([1, 0])
})

test('CoarseTimer: no timer runs while no items are registered', () => {
  const timer = new CoarseTimer()
  expect(vi.getTimerCount()).toBe(0)
  const leave = timer.add(member())
  expect(vi.getTimerCount()).toBe(1)
  leave()
  expect(vi.getTimerCount()).toBe(0)
  timer.add(member())
  expect(vi.getTimerCount()).toBe(1)
})
