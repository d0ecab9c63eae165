import { expect, test } from 'vitest'
import { FairQueue } from './fair-queue.ts'

function filled(items: readonly string[]): FairQueue<string> {
  const queue = new FairQueue<string>()
  for (const item of items) queue.add(item.slice(0, 1), item)
  return queue
}

function drained(queue: FairQueue<string>): string[] {
  const items: string[] = []
  for (let item = queue.next(); item !== undefined; item = queue.next()) items.push(item)
  return items
}

test("FairQueue: client addresses are served round-robin, and each address's items stay in order", () => {
  const queue = filled(['a1', 'a2', 'a3', 'b1', 'c1', 'c2'])
  expect(drained(queue)).toEqual(['a1', 'b1', 'c1', 'a2', 'c2', 'a3'])
  expect(queue.size).toBe(0)
})

test('a single address can fill the queue, after which its next item is dropped', () => {
  const queue = filled(['a1', 'a2', 'a3'])
  expect(queue.evictAbove(3, queue.add('a', 'a4'))).toBe('a4')
  expect(drained(queue)).toEqual(['a1', 'a2', 'a3'])
})

test('when full, the newest item of the longest per-address queue is evicted in favor of a shorter queue', () => {
  const queue = filled(['a1', 'a2', 'a3', 'b1'])
  expect(queue.evictAbove(4, queue.add('c', 'c1'))).toBe('a3')
  expect(queue.evictAbove(4, queue.add('b', 'b2'))).toBe('b2')
  expect(queue.size).toBe(4)
  expect(drained(queue)).toEqual(['a1', 'b1', 'c1', 'a2'])
})

test('FairQueue: removing an item leaves the remaining items queued', () => {
  const queue = new FairQueue()
  const [a1, , b1] = ['a1', 'a2', 'b1'].map((item) => queue.add(item[0], item))
  for (const ticket of [a1, a1, b1, b1]) queue.remove(ticket)
  expect(queue.size).toBe(1)
  expect(drained(queue)).toEqual(['a2'])
})

test('nextFromShortest serves the client with the fewest items, and peek removes nothing', () => {
  const queue = filled(['a1', 'a2', 'a3', 'b1', 'b2', 'c1', 'c2'])
  expect([queue.peek('b'), queue.peek('unknown'), queue.size]).toEqual(['b1', undefined, 7])
  expect(queue.nextFromShortest()).toBe('b1')
  expect(drained(queue)).toEqual(['a1', 'c1', 'b2', 'a2', 'c2', 'a3'])
  expect(queue.nextFromShortest()).toBeUndefined()
})
