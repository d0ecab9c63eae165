import fc from 'fast-check'
import { expect, test } from 'vitest'
import { compareNaturally } from '#std/natural-order.ts'
import { paginate, type SortKey } from './page.ts'

interface Item {
  readonly rank: number
  readonly name: string
}

const keyOf = ({ rank, name }: Item): SortKey => [rank, name]

test('paginate: concatenating all pages yields the sorted list', () => {
  const items = fc.uniqueArray(fc.record({ rank: fc.integer(), name: fc.string() }), {
    selector: ({ rank, name }) => `${rank} ${name}`,
    size: 'medium',
  })
  fc.assert(
    fc.property(items, fc.integer({ min: 1, max: 5 }), (all, limit) => {
      const found: Item[] = []
      let cursor: string | undefined
      do {
        const page = paginate(all, { getKey: keyOf, limit, cursor })
        found.push(...page.items)
        cursor = page.next
      } while (cursor !== undefined)
      const sorted = all.toSorted((a, b) => {
        if (a.rank !== b.rank) return a.rank - b.rank
        return compareNaturally(a.name, b.name)
      })
      expect(found).toEqual(sorted)
    }),
  )
})

test('paginate: adding or removing items between pages does not skip or repeat the remaining items', () => {
  const named = (...names: string[]) => names.map((name) => ({ rank: 0, name }))
  const first = paginate(named('b', 'd', 'f', 'h'), { getKey: keyOf, limit: 2 })
  const cursor = first.next
  const second = paginate(named('a', 'd', 'e', 'f', 'h'), { getKey: keyOf, limit: 9, cursor })
  expect(second.items.map(({ name }) => name)).toEqual(['e', 'f', 'h'])
})

test('paginate: a cursor resumes at the correct position when names are in natural sort order', () => {
  const pumps = [10, 9, 100, 2].map((number) => ({ rank: 0, name: `pump-${number}` }))
  const first = paginate(pumps, { getKey: keyOf, limit: 2 })
  const second = paginate(pumps, { getKey: keyOf, limit: 2, cursor: first.next })
  const names = [...first.items, ...second.items].map(({ name }) => name)
  expect(names).toEqual(['pump-2', 'pump-9', 'pump-10', 'pump-100'])
})

test.each(['', 'x', 'e30', Buffer.from('[1]').toString('base64url')])(
  'paginate: the invalid cursor %j restarts from the first page',
  (cursor) => {
    const page = paginate([{ rank: 0, name: 'a' }], { getKey: keyOf, limit: 1, cursor })
    expect(page.items).toHaveLength(1)
  },
)
