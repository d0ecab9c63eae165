import fc from 'fast-check'
import { expect, test } from 'vitest'
import { TOMBSTONES_MAX } from './config.ts'
import { Tombstones, type Tombstone } from './tombstones.ts'

const ending = fc.record({
  id: fc.constant('n'),
  generation: fc.nat({ max: 4 }),
  refutationCount: fc.nat({ max: 4 }),
  hasLeft: fc.boolean(),
  address: fc.constant('10.0.0.1:1'),
  since: fc.constant(0),
})

function buried(endings: readonly Tombstone[]): boolean[] {
  const tombstones = new Tombstones()
  for (const one of endings) tombstones.add(one)
  const covered: boolean[] = []
  for (let generation = 0; generation < 6; generation++) {
    for (let refutationCount = 0; refutationCount < 6; refutationCount++)
      covered.push(tombstones.covers('n', { generation, refutationCount }))
  }
  return covered
}

test('Tombstones: the set of incarnations marked as gone does not depend on insertion order', () => {
  const shuffled = fc
    .array(ending, { maxLength: 6 })
    .chain((all) => fc.tuple(fc.constant(all), fc.shuffledSubarray(all, { minLength: all.length })))
  fc.assert(
    fc.property(shuffled, ([endings, reordered]) => {
      expect(buried(reordered)).toEqual(buried(endings))
    }),
    { numRuns: 500 },
  )
})

test('Tombstones: a death applies to that incarnation and older ones, and a graceful leave applies to the whole generation', () => {
  const tombstones = new Tombstones()
  const one = { address: '', since: 0, generation: 7 }
  tombstones.add({ ...one, id: 'died', refutationCount: 2, hasLeft: false })
  tombstones.add({ ...one, id: 'went', refutationCount: 0, hasLeft: true })
  expect(tombstones.covers('died', { generation: 7, refutationCount: 2 })).toBe(true)
  expect(tombstones.covers('died', { generation: 7, refutationCount: 3 })).toBe(false)
  expect(tombstones.covers('died', { generation: 6, refutationCount: 9 })).toBe(true)
  expect(tombstones.covers('went', { generation: 7, refutationCount: 9 })).toBe(true)
  expect(tombstones.covers('went', { generation: 8, refutationCount: 0 })).toBe(false)
})

test('Tombstones: the oldest entry is evicted at capacity', () => {
  const tombstones = new Tombstones()
  for (let i = 0; i < TOMBSTONES_MAX + 5; i++) {
    tombstones.add({
      id: `n${i}`,
      generation: 1,
      refutationCount: 0,
      hasLeft: false,
      address: '',
      since: i,
    })
  }
  expect(tombstones.size).toBe(TOMBSTONES_MAX)
  expect(tombstones.get('n4')).toBeUndefined()
  tombstones.expire(10)
  expect(tombstones.get('n9')).toBeUndefined()
  expect(tombstones.get('n10')).toBeDefined()
})
