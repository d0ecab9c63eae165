import { expect, test } from 'vitest'
import { seededRandom } from '#std/prng.ts'
import { PeerSelector } from './peer-selector.ts'

test('PeerSelector: selects every peer once before repeating any', () => {
  const walk = new PeerSelector(seededRandom(1))
  const ids = ['a', 'b', 'c', 'd', 'e']
  for (let round = 0; round < 20; round++) {
    const visited = ids.map(() =>
      walk.next(
        () => ids,
        () => true,
      ),
    )
    expect(new Set(visited)).toEqual(new Set(ids))
  }
})

test('PeerSelector: skips ineligible peers and returns undefined if no peer is eligible', () => {
  const walk = new PeerSelector(seededRandom(1))
  const next = (ids: readonly string[]) =>
    walk.next(
      () => ids,
      (id) => id !== 'b',
    )
  expect(next(['a', 'b'])).toBe('a')
  expect(next(['b'])).toBeUndefined()
  expect(next([])).toBeUndefined()
})
