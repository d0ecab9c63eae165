import { expect, test } from 'vitest'
import { FairSemaphore } from './fair-semaphore.ts'

test('FairSemaphore: each client can take half of the free slots, until no slots are left', () => {
  const shares = new FairSemaphore(8)
  const takeAll = (client) =>
    Array.from({ length: 9 }, () => shares.tryAcquire(client)).filter(Boolean)
  expect(['a', 'b', 'c', 'd', 'e'].map((client) => takeAll(client).length)).toEqual([4, 2, 1, 1, 0])
  shares.release('a')
  expect([shares.tryAcquire('a'), shares.tryAcquire('e')]).toEqual([false, true])
  for (const client of 'aaabbcde') shares.release(client)
  expect(shares.isUnused).toBe(true)
  expect(takeAll('a')).toHaveLength(4)
})
