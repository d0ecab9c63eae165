import { expect, test } from 'vitest'
import { BodyBudget } from './body-budget.ts'
import { BodyCopy } from './body-copy.ts'

const MIB = 2 ** 20

test('BodyBudget: the oldest large bodies are truncated to keep the total within 128 MiB', () => {
  const budget = new BodyBudget(25 * MIB)
  const half = Buffer.alloc(12.5 * MIB)
  const small = new BodyCopy(budget)
  for (const size of [40_000, 25_536]) small.data(half.subarray(0, size))
  const bodies = Array.from({ length: 6 }, () => new BodyCopy(budget))
  for (const body of bodies) for (const chunk of [half, half]) body.data(chunk)
  const sizes = () => bodies.map(({ bytes }) => bytes.buffer.byteLength / MIB)
  expect(sizes()).toEqual([1 / 16, 25, 25, 25, 25, 25])
  expect([small.isTruncated, bodies[0].isTruncated]).toEqual([false, true])

  // A body that outgrows the limit returns its memory, and a truncated body does not grow again.
  for (const index of [5, 0]) bodies[index].data(Buffer.of(1))
  new BodyCopy(budget).data(half)
  expect(sizes()).toEqual([1 / 16, 25, 25, 25, 25, 1 / 16])
})
