import { expect, test } from 'vitest'
import { selectEvictions } from './receive-budget.ts'

test('selectEvictions: evicts from the client that buffers the most, not simply the largest stream', () => {
  const holder = (client, bufferedBytes) => ({
    client,
    bufferedBytes,
    lastProgressAtMs: 0,
    evict() {},
  })
  const holders = [
    holder('192.0.2.1', 300),
    ...Array.from({ length: 8 }, () => holder('192.0.2.2', 100)),
  ]
  const evicted = selectEvictions({ bufferedBytes: 1_100, holders: () => holders }, 1_000, 1)
  expect(evicted.map(({ client }) => client)).toEqual(['192.0.2.2', '192.0.2.2', '192.0.2.2'])
})
