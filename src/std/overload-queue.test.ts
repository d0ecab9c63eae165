import { expect, test } from 'vitest'
import { OVERLOAD_WAIT_MS, OverloadQueue } from './overload-queue.ts'

/**
 * Simulates 20 s of a server that takes one item per millisecond, and needs 20 ms more to answer.
 * Returns the fraction of each source's items in the second half that met their deadline.
 */
function simulate(sources, deadlineMs = 2_000) {
  const queue = new OverloadQueue()
  const [added, served] = [sources.map(() => 0), sources.map(() => 0)]
  for (let nowMs = 0; nowMs < 20_000; nowMs++) {
    for (const [source, { perMs, keys }] of sources.entries()) {
      for (; added[source] < nowMs * perMs; added[source]++)
        queue.add({ source, atMs: nowMs }, keys(added[source]), nowMs)
    }
    while (nowMs - queue.oldest?.addedAtMs >= deadlineMs) queue.abandon(queue.oldest, nowMs)
    const item = queue.take(nowMs)
    if (nowMs >= 10_000 && nowMs + 20 - item?.atMs < deadlineMs) served[item.source] += 1
  }
  return sources.map(({ perMs }, source) => served[source] / (10_000 * perMs))
}

test.each([
  [2, 1, 2_000],
  [4, 200, 2_000],
  [4, Infinity, 2_000],
  [2, 1, 300],
])(
  'OverloadQueue: keeps its goodput at %i × from %d addresses that wait %i ms',
  (load, count, ms) => {
    const [share] = simulate([{ perMs: load, keys: (i) => [String(i % count)] }], ms)
    expect(share * load).toBeGreaterThan(0.95)
  },
)

test.each([
  ['endpoint', (i) => ['busy', String(i % 200)], ['quiet', '0']],
  ['address', () => ['busy', '0'], ['busy', 'quiet']],
  ['address, beside random host names,', (i) => [String(i), '0'], ['quiet', 'quiet']],
])('OverloadQueue: serves a quiet %s in full', (_, keys, quietKeys) => {
  const [, share] = simulate([
    { perMs: 4, keys },
    { perMs: 0.1, keys: () => quietKeys },
  ])
  expect(share).toBeGreaterThan(0.99)
})

test.each([
  ['in order', OVERLOAD_WAIT_MS - 1, 'abcdef'],
  ['the newest first, and the oldest at every third turn', OVERLOAD_WAIT_MS, 'afebdc'],
])('OverloadQueue: serves %s, after a wait of %i ms', (_, waitMs, expected) => {
  const queue = new OverloadQueue()
  for (const item of 'abcdef') queue.add(item, [''], 0)
  expect(Array.from({ length: queue.size }, () => queue.take(waitMs)).join('')).toBe(expected)
})

test('OverloadQueue: closed-loop clients wait at most three times as long as in order', () => {
  const queue = new OverloadQueue()
  for (let i = 0; i < 1_000; i++) queue.add(i, ['', ''], 0)
  const waits = Array.from({ length: 20_000 }, (_, nowMs) => {
    queue.add(queue.take(nowMs), ['', ''], nowMs)
    return queue.getWaitMs(nowMs)
  })
  expect(Math.max(...waits)).toBeLessThanOrEqual(3_000)
})

test('OverloadQueue: a client is served once it has outlasted those that give up', () => {
  const queue = new OverloadQueue()
  queue.add('patient', [''], 0)
  const taken = Array.from({ length: 30 }, (_, i) => {
    const nowMs = 1_000 + 100 * i
    queue.abandon(queue.add('gone', [''], nowMs - 2_000), nowMs)
    queue.add('new', [''], nowMs)
    return queue.take(nowMs)
  })
  expect(taken.indexOf('patient')).toBe(15)
})
