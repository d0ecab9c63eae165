import { expect, onTestFinished, test, vi } from 'vitest'
import { PacedQueue } from './paced-queue.ts'

function setUp(onPass: (item: string, queue: PacedQueue<string>) => void = () => {}) {
  const passed: string[] = []
  let turn: (() => void) | undefined
  const queue: PacedQueue<string> = new PacedQueue<string>(
    (item) => {
      passed.push(item)
      onPass(item, queue)
    },
    (next) => (turn = next),
  )
  const nextTick = (): boolean => {
    const next = turn
    turn = undefined
    next?.()
    return next !== undefined
  }
  return { passed, queue, nextTick }
}

test('PacedQueue: processes the first few items immediately, and the rest in order in small batches', () => {
  const { passed, queue, nextTick } = setUp()
  for (const item of 'abcdefghij') queue.enqueue(item)
  const after = [passed.join('')]
  while (nextTick()) after.push(passed.join(''))
  expect(after).toEqual(['abcd', 'abcdefgh', 'abcdefghij', 'abcdefghij'])
  queue.enqueue('k')
  expect(passed.at(-1)).toBe('k')
})

test('PacedQueue: a new item does not overtake items that are already queued', () => {
  const { passed, queue, nextTick } = setUp((item, again) => {
    if (item === 'e') again.enqueue('z')
  })
  for (const item of 'abcdefghi') queue.enqueue(item)
  while (nextTick());
  expect(passed.join('')).toBe('abcdefghiz')
})

test.each([
  ['it is full', 'abcd', 0, ['', '', '', 'abcd']],
  ['an iteration adds nothing', 'ab ', 0, ['', '', 'ab']],
  ['its first item has waited too long', 'ab', 3, ['', 'ab']],
])('PacedQueue: gathers a batch until %s', (_, arrivals, iterationMs, expected) => {
  vi.useFakeTimers({ toFake: ['performance'] })
  onTestFinished(() => void vi.useRealTimers())
  const { passed, queue, nextTick } = setUp()
  const handled = arrivals.split('').map((item) => {
    if (item !== ' ') queue.gather(item)
    vi.advanceTimersByTime(iterationMs)
    nextTick()
    return passed.join('')
  })
  expect(handled).toEqual(expected)
})

test('PacedQueue: handles batches of the configured size', () => {
  const [handled, scheduled] = [[], []]
  const queue = new PacedQueue(
    (item) => handled.push(item),
    (runBatch) => scheduled.push(runBatch),
    { size: 6 },
  )
  for (const item of 'abcdefg') queue.gather(item)
  scheduled.shift()()
  expect(handled.join('')).toBe('abcdef')
})
