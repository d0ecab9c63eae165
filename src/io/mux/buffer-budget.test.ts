import { expect, onTestFinished, test, vi } from 'vitest'
import { World, zeros } from '#test/support/fakes/yamux-world.ts'
import { BufferBudget, STALLED_MS, THROTTLE_CACHE_MS } from './buffer-budget.ts'

/** Creates a 1,000-byte budget on a fake clock, and records the names that it evicts. */
function budgeted() {
  vi.useFakeTimers({ toFake: ['performance'] })
  onTestFinished(() => void vi.useRealTimers())
  const budget = new BufferBudget(1_000)
  const evicted = []
  const keep = (name, client, bufferedBytes) => {
    const evict = () => {
      evicted.push(name)
      release()
    }
    const release = budget.reserve({
      client,
      bufferedBytes,
      lastProgressAtMs: performance.now(),
      evict,
    })
    vi.advanceTimersByTime(THROTTLE_CACHE_MS)
    return release
  }
  return { budget, evicted, keep }
}

test('BufferBudget: evicts the longest-stalled stream of the client with the most buffered bytes', () => {
  const { budget, evicted, keep } = budgeted()
  keep('paused', '192.0.2.1', 300)
  for (const name of ['1', '2', '3']) keep(name, `2001:db8::${name}`, 200)
  keep('at the limit', '192.0.2.2', 100)
  expect(evicted).toEqual([])
  keep('beyond it', '192.0.2.3', 1)
  expect([evicted, budget.bufferedBytes]).toEqual([['1'], 801])
})

test('BufferBudget: once half of the budget is used, throttles a client that buffers more than a quarter of the budget', () => {
  const { budget, keep } = budgeted()
  const crowding = () => ['a', 'b', 'c'].filter((client) => budget.isThrottled(client))
  keep('', 'a', 251)
  keep('', 'b', 249)
  expect(crowding()).toEqual([])
  const release = keep('', 'b', 1)
  expect(crowding()).toEqual(['a'])
  release()
  expect(crowding()).toEqual([])
})

test('BufferBudget: evicts streams across sessions and reclaims all their bytes', () => {
  const budget = new BufferBudget(1_000)
  const [one, other] = [new World({ budget }), new World({ budget })]
  const [[first, firstEvents], [second]] = [one.openAcked(), other.openAcked()]
  first.client = 'a'
  one.peer(zeros(2, 700))
  other.peer(zeros(2, 301))
  expect([firstEvents.at(-1), second.isClosed]).toEqual(['budget-spent', false])
  second.consumed(1)
  expect(budget.bufferedBytes).toBe(300)
  second.reset()
  expect(budget.bufferedBytes).toBe(0)
})

test('BufferBudget: first slows readers down, then refuses transfers, and resets streams last', () => {
  const { budget, evicted, keep } = budgeted()
  const steps = [250, 125, 250, 126, 250].map((byteCount, index) => {
    keep(index, `client ${index}`, byteCount)
    return [budget.getPressure('new'), budget.admitTransfer('new', 1), evicted.length]
  })
  expect(steps).toEqual([
    ['none', true, 0],
    ['moderate', true, 0],
    ['high', true, 0],
    ['high', false, 0],
    ['high', false, 1],
  ])
})

test('BufferBudget: a heavy client slows down and locks out only itself', () => {
  const { budget, keep } = budgeted()
  keep('', 'heavy', 900)
  expect([budget.getPressure('heavy'), budget.admitTransfer('heavy')]).toEqual(['high', false])
  expect([budget.getPressure('other'), budget.admitTransfer('other')]).toEqual(['none', true])
})

test('BufferBudget: under pressure, a burst is admitted only as far as its first windows fit', () => {
  const { budget, keep } = budgeted()
  const countAdmitted = () =>
    Array.from({ length: 20 }).filter(() => budget.admitTransfer('', 100)).length
  expect(countAdmitted()).toBe(20)
  keep('', 'a', 300)
  expect(countAdmitted()).toBe(7)
  vi.advanceTimersByTime(5_000)
  expect(countAdmitted()).toBe(7)
})

test('BufferBudget: stalled streams do not keep new transfers out forever', async () => {
  const { budget, evicted, keep } = budgeted()
  for (const name of 'abc') keep(name, name, 200)
  vi.advanceTimersByTime(STALLED_MS)
  keep('moving', 'd', 200)
  expect(budget.admitTransfer('new')).toBe(false)
  await Promise.resolve()
  expect([evicted, budget.admitTransfer('new')]).toEqual([['a', 'b'], true])
})

test('BufferBudget: counts unsent bytes, and never resets a stream during its write', async () => {
  const budget = new BufferBudget(1_000)
  const [stream, events] = new World({ budget }).openAcked()
  stream.write(new Uint8Array(300_000))
  expect([budget.bufferedBytes, stream.isClosed]).toEqual([stream.queuedBytes, false])
  await Promise.resolve()
  expect([events.at(-1), budget.bufferedBytes]).toEqual(['budget-spent', 0])
})
