import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { TokenExpiry, computeTokenSchedule } from './token-expiry.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** Records the events of a token with the given lifetime. */
function watched(afterMs: number): { events: string[]; expiry: TokenExpiry } {
  const events: string[] = []
  const expiry = new TokenExpiry(computeTokenSchedule(Date.now() + afterMs), {
    onExpiring: () => events.push('expiring'),
    onExpired: () => events.push('expired'),
  })
  return { events, expiry }
}

test('TokenExpiry: signals that a token is expiring 15 to 30 s before it expires', () => {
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
])(
  'TokenExpiry: a token valid for %i ms is reported as expiring in its last %i ms',
  (lifeMs, leadMs) => {
    const { events } = watched(lifeMs)
    vi.advanceTimersByTime(lifeMs - leadMs - 1)
    expect(events).toEqual([])
    vi.advanceTimersByTime(leadMs / 2 + 2)
    expect(events).toEqual(['expiring'])
  },
)

test('TokenExpiry: jitters the notifications of tokens that expire together', () => {
  const startMs = Date.now()
  const renewedMs = new Set<number>()
  for (let i = 0; i < 50; i++) {
    void new TokenExpiry(computeTokenSchedule(startMs + 100_000), {
      onExpiring: () => renewedMs.add(Date.now()),
      onExpired: () => {},
    })
  }
  vi.advanceTimersByTime(100_000)
  expect(renewedMs.size).toBeGreaterThan(25)
})

test('TokenExpiry: handles a lifetime beyond the maximum timer delay', () => {
  const weeksMs = 60 * 24 * 3_600_000
  const { events } = watched(weeksMs)
  vi.advanceTimersByTime(weeksMs - 30_001)
  expect(events).toEqual([])
  vi.advanceTimersByTime(30_001)
  expect(events).toEqual(['expiring', 'expired'])
})

test('TokenExpiry: reports an already expired token immediately', () => {
  const { events } = watched(-1_000)
  vi.advanceTimersByTime(1)
  expect(events).toEqual(['expiring', 'expired'])
})

test('TokenExpiry: sets no timer for a token that never expires, and stop clears all timers', () => {
  watched(Number.POSITIVE_INFINITY)
  expect(vi.getTimerCount()).toBe(0)
  const { expiry, events } = watched(1_000)
  expiry.stop()
  vi.advanceTimersByTime(10_000)
  expect([events, vi.getTimerCount()]).toEqual([[], 0])
})
