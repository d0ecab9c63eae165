import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { ListenerSearches } from './listener-searches.ts'

const LISTENER = { endpoint: 'db', address: 'a' }
const UNAVAILABLE = { refused: 'unavailable', reason: 'down' }

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** Starts `count` searchers, whose attempts all get `world.refusal`. */
function startSearchers(count, refusal) {
  const searches = new ListenerSearches()
  const world = { searches, refusal, attempts: 0, finished: 0, statuses: [] }
  world.add = (overrides = {}) => {
    const searcher = {
      isSearching: true,
      attempt: async () => (world.attempts++, world.refusal),
      onProbeFailed: (status) => world.statuses.push(status),
      ...overrides,
    }
    void searches.run(LISTENER, searcher, new AbortController().signal).then(() => world.finished++)
    return searcher
  }
  world.searchers = Array.from({ length: count }, () => world.add())
  return world
}

test('ListenerSearches: 2,000 waiting connections make at most two attempts a second', async () => {
  const world = startSearchers(2_000, UNAVAILABLE)
  await vi.advanceTimersByTimeAsync(3_000)
  world.attempts = 0
  await vi.advanceTimersByTimeAsync(10_000)
  expect(world.attempts).toBeLessThanOrEqual(20)
  world.refusal = undefined
  await vi.advanceTimersByTimeAsync(1_000)
  expect(world.finished).toBe(2_000)
})

test('ListenerSearches: an offline endpoint is not polled, and its return wakes everyone', async () => {
  const world = startSearchers(100, { ...UNAVAILABLE, isOffline: true })
  await vi.advanceTimersByTimeAsync(4_000)
  expect(world.attempts).toBe(1)
  world.refusal = undefined
  world.searches.wake(LISTENER.endpoint)
  await vi.advanceTimersByTimeAsync(50)
  expect(world.finished).toBe(100)
})

test('ListenerSearches: a new connection does not wait behind those that keep failing', async () => {
  const world = startSearchers(10, UNAVAILABLE)
  await vi.advanceTimersByTimeAsync(20_000)
  world.add({ attempt: async () => undefined })
  await vi.advanceTimersByTimeAsync(1_000)
  expect(world.finished).toBe(1)
})

test('ListenerSearches: connections that have recovered do not use up probes', async () => {
  const world = startSearchers(100, undefined)
  for (const searcher of world.searchers.slice(0, -1)) searcher.isSearching = false
  await vi.advanceTimersByTimeAsync(50)
  expect([world.finished, world.attempts]).toEqual([100, 1])
})

test('ListenerSearches: a listener is gone once others have served its endpoint for 12 s', async () => {
  const world = startSearchers(1, { refused: 'replaced', reason: '' })
  await vi.advanceTimersByTimeAsync(11_900)
  expect(world.statuses.at(-1).isGone).toBe(false)
  await vi.advanceTimersByTimeAsync(1_200)
  expect(world.statuses.at(-1).isGone).toBe(true)
})
