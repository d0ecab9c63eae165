import { expect, onTestFinished, test, vi } from 'vitest'
import { NameResolver, SWEEP_INTERVAL_MS } from './name-resolver.ts'
import { CONCURRENT_LOOKUPS_MAX } from './resolver-process.ts'

/** Creates a resolver whose lookups are completed manually by the test. */
function start() {
  vi.useFakeTimers()
  onTestFinished(() => vi.useRealTimers())
  const running = new Map()
  const process = {
    lookup: (name, found) => {
      expect(running.has(name)).toBe(false)
      running.set(name, found)
    },
    restart: () => running.clear(),
  }
  const resolver = new NameResolver(process)
  const answered = []
  const ask = (name, caller) => resolver.resolve(name, caller, () => answered.push(name))
  const askMany = (count, caller) =>
    Array.from({ length: count }, (_, i) => ask(`${caller}${i}`, caller))
  const finish = (name) => {
    const found = running.get(name)
    running.delete(name)
    found([])
  }
  return { running, answered, ask, askMany, finish }
}

test('NameResolver: concurrent queries for a name share one lookup, which continues if the first query is cancelled', () => {
  const { running, answered, ask, finish } = start()
  const cancel = ask('db', 'a')
  ask('db', 'b')
  ask('db', 'c')
  cancel()
  vi.advanceTimersByTime(SWEEP_INTERVAL_MS)
  finish('db')
  expect([answered, running.size]).toEqual([['db', 'db'], 0])
})

test('NameResolver: a caller may use half of the free lookup threads, and its remaining queries are queued', () => {
  const { running, answered, ask, askMany, finish } = start()
  askMany(200, 'a')
  expect(running.size).toBe(CONCURRENT_LOOKUPS_MAX / 2)
  askMany(200, 'b')
  expect(running.size).toBe(CONCURRENT_LOOKUPS_MAX * 0.75)
  // This name is already queued for caller `a`.
  ask('a199', 'c')
  finish('a199')
  expect(answered).toEqual(['a199'])
  while (running.size > 0) finish([...running.keys()][0])
  expect(answered).toHaveLength(401)
})

test('NameResolver: when all lookup threads are busy, the next free thread goes to a caller with no running lookup', () => {
  const { running, ask, askMany, finish } = start()
  for (const caller of 'abcdefg') askMany(100, caller)
  ask('good', 'h')
  expect([running.size, running.has('good')]).toEqual([CONCURRENT_LOOKUPS_MAX, false])
  finish('a0')
  expect([running.size, running.has('good')]).toEqual([CONCURRENT_LOOKUPS_MAX, true])
})

test('NameResolver: a caller cannot exceed its thread quota by cancelling and resubmitting queries', () => {
  const { running, ask } = start()
  for (let i = 0; i < 200; i++) ask(`a${i}`, 'a')()
  expect(running.size).toBe(CONCURRENT_LOOKUPS_MAX / 2)
})

test('NameResolver: cancels abandoned lookups once no other lookup is running', () => {
  const { running, answered, ask, askMany, finish } = start()
  ask('slow', 'b')
  for (const cancel of askMany(200, 'a')) cancel()
  vi.advanceTimersByTime(3 * SWEEP_INTERVAL_MS)
  finish('slow')
  vi.advanceTimersByTime(SWEEP_INTERVAL_MS)
  expect([answered, running.size]).toEqual([['slow'], 0])
})

test('NameResolver: starts queued queries when the abandoned lookups ahead of them are cancelled', () => {
  const { running, askMany } = start()
  const cancels = askMany(CONCURRENT_LOOKUPS_MAX / 2 + 1, 'a')
  for (const cancel of cancels.slice(0, -1)) cancel()
  vi.advanceTimersByTime(SWEEP_INTERVAL_MS)
  expect([...running.keys()]).toEqual([`a${CONCURRENT_LOOKUPS_MAX / 2}`])
})
