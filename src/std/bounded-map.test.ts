import fc from 'fast-check'
import { expect, test } from 'vitest'
import { BoundedMap, BoundedSet } from './bounded-map.ts'

test('BoundedMap: a new key evicts the oldest, and setting an existing key keeps its position', () => {
  const map = new BoundedMap<string, number>(2)
  map.set('a', 1).set('b', 2).set('a', 3)
  expect(Object.fromEntries(map)).toEqual({ a: 3, b: 2 })
  map.set('c', 4)
  expect([...map.keys()]).toEqual(['b', 'c'])
})

test('BoundedMap: behaves like a Map whose first key is evicted manually', () => {
  const action = fc.constantFrom('set', 'set', 'set', 'set', 'delete', 'delete', 'clear')
  const steps = fc.array(fc.tuple(action, fc.nat(11)), { size: 'large' })
  fc.assert(
    fc.property(fc.nat(6), steps, (sizeMax, list) => {
      const [map, naive] = [new BoundedMap<number, number>(sizeMax), new Map<number, number>()]
      for (const [index, [name, key]] of list.entries()) {
        for (const each of [map, naive]) each[name](key, index)
        if (naive.size > sizeMax) naive.delete([...naive.keys()][0] as number)
      }
      expect([...map]).toEqual([...naive])
    }),
  )
})

test('BoundedSet: an evicted key is treated as new when it is added again', () => {
  const set = new BoundedSet<string>(2)
  const isNew = ['a', 'b', 'a', 'c', 'a'].map((key) => set.add(key))
  expect(isNew).toEqual([true, true, false, true, true])
  expect([...set.values()]).toEqual(['c', 'a'])
  expect(['a', 'b', 'c'].filter((key) => set.has(key))).toEqual(['a', 'c'])
})
