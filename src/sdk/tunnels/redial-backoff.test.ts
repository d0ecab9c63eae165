import { expect, test, vi } from 'vitest'
import { seededRandom } from '#std/prng.ts'
import { RedialBackoff } from './redial-backoff.ts'

function total(delayMs: () => number, count: number): number {
  return Array.from({ length: count }, delayMs).reduce((sum, ms) => sum + ms, 0)
}

function search(redial: RedialBackoff, count: number): number {
  return total(() => redial.nextSearchDelayMs(), count)
}

const DIAL_MS = 20

/**
 * Simulates a least-connections load balancer with two nodes. Each node starts with tunnels from
 * `count` listeners, and so with equal connection counts. Returns how long it takes for every
 * listener to reach the other node.
 */
function swapMs(count: number, seed: number): number {
  const random = seededRandom(seed)
  const connections: [number, number] = [1_000, 1_000]
  const searching = Array.from({ length: 2 * count }, (_, i) => {
    const node: 0 | 1 = i % 2 === 0 ? 0 : 1
    return {
      node,
      held: 0,
      dialsAtMs: random() * 100,
      redial: new RedialBackoff(undefined, random),
    }
  })
  let nowMs = 0
  for (let turn: 0 | 1 = 0; searching.length > 0; turn = turn === 0 ? 1 : 0) {
    searching.sort((a, b) => b.dialsAtMs - a.dialsAtMs)
    const listener = searching.at(-1) as (typeof searching)[0]
    const { node, redial } = listener
    nowMs = listener.dialsAtMs
    const [first, second] = connections
    const reached = first === second ? turn : second < first ? 1 : 0
    if (reached !== node) {
      connections[reached] += 1
      connections[node] -= listener.held
      searching.pop()
      continue
    }
    if (redial.isStuck) {
      connections[node] += 1
      listener.held += 1
    }
    listener.dialsAtMs += DIAL_MS + redial.nextSearchDelayMs()
    if (!redial.isStuck) {
      connections[node] -= listener.held
      listener.held = 0
    }
  }
  return nowMs
}

test('RedialBackoff: a tunnel searching for another node dials seven times within 3 s', () => {
  expect(search(new RedialBackoff(undefined, () => 0.999), 7)).toBeLessThan(3_000)
  expect(search(new RedialBackoff(undefined, () => 0), 7)).toBeGreaterThan(500)
})

test('RedialBackoff: a long search for another node backs off to two dials every 2 to 6 s, then to two per minute', () => {
  const redial = new RedialBackoff(undefined, () => 0.5)
  search(redial, 58)
  expect(search(redial, 2)).toBe(4_000)
  expect([redial.isStuck, search(redial, 2)]).toEqual([false, 60_000])
  search(redial, 1_000)
  expect([redial.isStuck, search(redial, 2)]).toEqual([false, 60_000])
})

test.each([1, 5, 30])(
  'RedialBackoff: %d listeners on each of two nodes all connect to the other node within 5 s',
  (count) => {
    const slow = Array.from({ length: 300 }, (_, seed) => ({ seed, ms: swapMs(count, seed) }))
    expect(slow.filter(({ ms }) => ms > 5_000)).toEqual([])
  },
)

test('RedialBackoff: the backoff for finding another node is independent of the backoff for failed dials', () => {
  const redial = new RedialBackoff(undefined, () => 0)
  search(redial, 20)
  expect(redial.nextFailureDelayMs()).toBe(100)
  total(() => redial.nextFailureDelayMs(), 20)
  redial.resetFailures()
  redial.onAccepted()
  expect([redial.nextFailureDelayMs(), search(redial, 2)]).toEqual([100, 130])
})

test('RedialBackoff: jitter spreads out the redials of tunnels that disconnected at the same time', () => {
  const delays = [0, 0.5, 0.999].map((random) => {
    const redial = new RedialBackoff(undefined, () => random)
    total(() => redial.nextFailureDelayMs(), 5)
    return redial.nextFailureDelayMs()
  })
  expect(delays).toEqual([1_600, 2_520, 3_518])
})

test('RedialBackoff: temporarily considers the load balancer stuck on one node after two dials find no other node', () => {
  const redial = new RedialBackoff()
  const stuck = Array.from({ length: 20 }, () => {
    redial.nextSearchDelayMs()
    return redial.isStuck
  })
  expect(stuck.indexOf(true)).toBe(1)
  expect(stuck.lastIndexOf(true)).toBe(13)
})

test('RedialBackoff: considers the load balancer stuck again in each round of a long search for another node', () => {
  const redial = new RedialBackoff(undefined, () => 0.5)
  const stuck = Array.from({ length: 60 }, () => {
    redial.nextSearchDelayMs()
    return redial.isStuck
  })
  expect(stuck.slice(15, 20)).not.toContain(true)
  expect(stuck.slice(21, 34)).not.toContain(false)
  expect(stuck.slice(41, 54)).not.toContain(false)
})

test.each([
  ['2', 2_500],
  ['3600', 10_000],
  ['Fri, 31 Dec 1999 23:59:59 GMT', 0],
  ['-1', 0],
  [undefined, 0],
])('RedialBackoff: Retry-After %s gives a delay of %i ms', (field, delayMs) => {
  expect(new RedialBackoff(undefined, () => 0.5).retryAfterDelayMs(field)).toBe(delayMs)
})

test('RedialBackoff: the delay does not grow for 15 s after a node announces its restart', ({
  onTestFinished,
}) => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const backoff = new RedialBackoff(undefined, () => 0.5)
  const getDelays = () => Array.from({ length: 20 }, () => backoff.nextFailureDelayMs())
  backoff.expectRestart(300)
  expect(new Set(getDelays())).toEqual(new Set([200]))
  vi.advanceTimersByTime(15_000)
  expect(getDelays().at(-1)).toBeGreaterThan(4_000)
})

test.for([
  ['a spare tunnel that waits for a node', {}, (backoff) => backoff.nextPollDelayMs(), 40],
  ['a spare tunnel that reaches one node', {}, (backoff) => backoff.nextSearchDelayMs(true), 130],
  ['a refused tunnel', {}, (backoff) => backoff.nextRefusalDelayMs(), 600],
  [
    'a refused tunnel on a metered link',
    { keepAliveMs: 50_000 },
    (backoff) => backoff.nextRefusalDelayMs(),
    120,
  ],
])(
  'RedialBackoff: %s dials rarely over a day',
  ([, options, nextMs, dialsMax], { onTestFinished }) => {
    vi.useFakeTimers()
    onTestFinished(() => void vi.useRealTimers())
    const backoff = new RedialBackoff(options, () => 0.5)
    const delays = []
    for (const endMs = performance.now() + 86_400_000; performance.now() < endMs;) {
      delays.push(nextMs(backoff))
      vi.advanceTimersByTime(delays.at(-1))
    }
    expect(delays.length).toBeLessThan(dialsMax)
    expect(Math.max(...delays)).toBeLessThanOrEqual(3_600_000)
    expect(backoff.nextFailureDelayMs()).toBeLessThan(9_000)
    backoff.onAccepted()
    expect(nextMs(backoff)).toBeLessThan(9_000)
  },
)
