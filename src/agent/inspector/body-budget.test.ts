import { expect, test } from 'vitest'
import { BODY_BYTES_MAX, BodyBudget, IN_FLIGHT_BYTES_MAX } from './body-budget.ts'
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

test('BodyBudget: the oldest bodies in flight are dropped, and finished ones are kept', () => {
  const inFlightBudget = new BodyBudget(BODY_BYTES_MAX, IN_FLIGHT_BYTES_MAX)
  const chunk = Buffer.alloc(BODY_BYTES_MAX / 2)
  const [finished, ...bodies] = Array.from(
    { length: 3_000 },
    () => new BodyCopy(undefined, inFlightBudget),
  )
  finished.data(chunk)
  finished.settle()
  for (let round = 0; round < 2; round++) for (const body of bodies) body.data(chunk)
  const keptBytes = bodies.reduce((sum, { bytes }) => sum + bytes.buffer.byteLength, 0)
  expect(keptBytes).toBe(IN_FLIGHT_BYTES_MAX)
  expect(bodies[0]).toMatchObject({ isTruncated: true, byteCount: BODY_BYTES_MAX })
  expect(bodies.filter(({ isTruncated }) => !isTruncated)).toHaveLength(64)
  expect([finished.isTruncated, finished.bytes.length]).toEqual([false, chunk.length])
})
