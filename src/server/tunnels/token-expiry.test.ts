import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { TokenExpiry, tokenTerm } from './token-expiry.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** The events of a token that expires after this time. */
function watched(afterMs: number): { events: string[]; expiry: TokenExpiry } {
  const events: string[] = []
  const expiry = new TokenExpiry(tokenTerm(Date.now() + afterMs), {
    expiring: () => events.push('expiring'),
    expired: () => events.push('expired'),
  })
  return { events, expiry }
}

test('TokenExpiry: a token begins to expire in the last 30 s, and not in the last 15 s', () => {
  const { events } = watched(3_600_000)
  vi.advanceTimersByTime(3_569_999)
  expect(events).toEqual([])
  vi.advanceTimersByTime(15_001)
  expect(events).toEqual(['expiring'])
  vi.advanceTimersByTime(14_999)
  expect(events).toEqual(['expiring'])
  vi.advanceTimersByTime(1)
  expect(events).toEqual(['expiring', 'expired'])
})

test.each([
  [60_000, 12_000],
  [4_000, 1_500],
  [1_000, 600],
])('TokenExpiry: a token of %i ms begins to expire in its last %i ms', (lifeMs, leadMs) => {
  const { events } = watched(lifeMs)
  vi.advanceTimersByTime(lifeMs - leadMs - 1)
  expect(events).toEqual([])
  vi.advanceTimersByTime(leadMs / 2 + 2)
  expect(events).toEqual(['expiring'])
})

test('TokenExpiry: tokens that expire together say so at different moments', () => {
  const startMs = Date.now()
  const renewedMs = new Set<number>()
  for (let i = 0; i < 50; i++) {
    void new TokenExpiry(tokenTerm(startMs + 100_000), {
      expiring: () => renewedMs.add(Date.now()),
      expired: () => {},
    })
  }
  vi.advanceTimersByTime(100_000)
  expect(renewedMs.size).toBeGreaterThan(25)
})

test('TokenExpiry: a token of many weeks is beyond what one timer holds', () => {
  const weeksMs = 60 * 24 * 3_600_000
  const { events } = watched(weeksMs)
  vi.advanceTimersByTime(weeksMs - 30_001)
  expect(events).toEqual([])
  vi.advanceTimersByTime(30_001)
  expect(events).toEqual(['expiring', 'expired'])
})

test('TokenExpiry: a token that has expired is over at once', () => {
  const { events } = watched(-1_000)
  vi.advanceTimersByTime(1)
  expect(events).toEqual(['expiring', 'expired'])
})

test('TokenExpiry: a token without an end needs no timer, and a stop leaves none', () => {
  watched(Number.POSITIVE_INFINITY)
  expect(vi.getTimerCount()).toBe(0)
  const { expiry, events } = watched(1_000)
  expiry.stop()
  vi.advanceTimersByTime(10_000)
  expect([events, vi.getTimerCount()]).toEqual([[], 0])
})
