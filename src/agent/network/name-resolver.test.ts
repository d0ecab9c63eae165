import { expect, onTestFinished, test, vi } from 'vitest'
import { NameResolver, SWEEP_MS } from './name-resolver.ts'
import { LOOKUPS_MAX } from './resolver-process.ts'

/** A resolver whose look-ups end when the test says so. */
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

test('NameResolver: questions for one name share a look-up, which outlives the first', () => {
  const { running, answered, ask, finish } = start()
  const cancel = ask('db', 'a')
  ask('db', 'b')
  ask('db', 'c')
  cancel()
  vi.advanceTimersByTime(SWEEP_MS)
  finish('db')
  expect([answered, running.size]).toEqual([['db', 'db'], 0])
})

test('NameResolver: a caller gets half of the free threads, and its other names wait', () => {
  const { running, answered, ask, askMany, finish } = start()
  askMany(200, 'a')
  expect(running.size).toBe(LOOKUPS_MAX / 2)
  askMany(200, 'b')
  expect(running.size).toBe(LOOKUPS_MAX * 0.75)
  // The name waits in the line of a.
  ask('a199', 'c')
  finish('a199')
  expect(answered).toEqual(['a199'])
  while (running.size > 0) finish([...running.keys()][0])
  expect(answered).toHaveLength(401)
})

test('NameResolver: when all threads are taken, the next goes to a caller that has none', () => {
  const { running, ask, askMany, finish } = start()
  for (const caller of 'abcdefg') askMany(100, caller)
  ask('good', 'h')
  expect([running.size, running.has('good')]).toEqual([LOOKUPS_MAX, false])
  finish('a0')
  expect([running.size, running.has('good')]).toEqual([LOOKUPS_MAX, true])
})

test('NameResolver: a caller gains no threads by leaving and asking again', () => {
  const { running, ask } = start()
  for (let i = 0; i < 200; i++) ask(`a${i}`, 'a')()
  expect(running.size).toBe(LOOKUPS_MAX / 2)
})

test('NameResolver: look-ups end after their clients left, once that ends no other', () => {
  const { running, answered, ask, askMany, finish } = start()
  ask('slow', 'b')
  for (const cancel of askMany(200, 'a')) cancel()
  vi.advanceTimersByTime(3 * SWEEP_MS)
  finish('slow')
  vi.advanceTimersByTime(SWEEP_MS)
  expect([answered, running.size]).toEqual([['slow'], 0])
})

test('NameResolver: names that waited behind abandoned look-ups begin when those end', () => {
  const { running, askMany } = start()
  const cancels = askMany(LOOKUPS_MAX / 2 + 1, 'a')
  for (const cancel of cancels.slice(0, -1)) cancel()
  vi.advanceTimersByTime(SWEEP_MS)
  expect([...running.keys()]).toEqual([`a${LOOKUPS_MAX / 2}`])
})
