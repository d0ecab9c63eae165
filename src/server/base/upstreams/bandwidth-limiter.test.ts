import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { BandwidthLimiter } from './bandwidth-limiter.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

test("BandwidthLimiter: allows a burst of one second's bytes and refills in one second", () => {
  const rate = new BandwidthLimiter(1_000)
  rate.consume(1_000)
  expect(rate.isInDebt).toBe(false)
  rate.consume(500)
  expect(rate.isInDebt).toBe(true)
  vi.advanceTimersByTime(500)
  expect(rate.isInDebt).toBe(false)
  vi.advanceTimersByTime(60_000)
  rate.consume(1_001)
  expect(rate.isInDebt).toBe(true)
})

test('BandwidthLimiter: isSaturated is true while the token bucket is overdrawn by more than one second of bytes', () => {
  const rate = new BandwidthLimiter(1_000)
  rate.consume(3_000)
  expect(rate.isSaturated).toBe(true)
  vi.advanceTimersByTime(1_001)
  expect(rate.isSaturated).toBe(false)
  rate.consume(1_000)
  expect(rate.isSaturated).toBe(true)
  rate.consume(-1_000)
  expect(rate.isSaturated).toBe(false)
})

test('BandwidthLimiter: throttled streams resume in order as the token bucket refills', () => {
  const rate = new BandwidthLimiter(1_000)
  rate.consume(2_000)
  const wentOn: string[] = []
  const go = (name: string) => () => {
    wentOn.push(name)
    rate.consume(500)
  }
  for (const name of ['a', 'b', 'c']) rate.wait(go(name))
  vi.advanceTimersByTime(900)
  expect(wentOn).toEqual([])
  vi.advanceTimersByTime(101)
  expect(wentOn).toEqual(['a'])
  vi.advanceTimersByTime(501)
  expect(wentOn).toEqual(['a', 'b'])
  vi.advanceTimersByTime(501)
  expect(wentOn).toEqual(['a', 'b', 'c'])
})
