import fc from 'fast-check'
import { expect, test } from 'vitest'
import { formatLabelQuery, parseSearch, parseSearchTerm, toSearchText } from './search-text.ts'

const ITEMS = {
  a: ['pump', 'store=1', 'site=Building A'],
  b: ['pump', 'store=12', 'site=Building AB'],
  c: ['valve', 'superstore=1', 'site=Building'],
}

function find(terms: string[]): string {
  return Object.keys(ITEMS)
    .filter((key) => terms.every((term) => toSearchText(ITEMS[key]).includes(term)))
    .join('')
}

test.each([
  ['', 'abc'],
  ['store=', 'abc'],
  ['STORE=1', 'a'],
  ['store=1 pum', 'a'],
  ['store=1 valve', ''],
  ['site=Building', 'c'],
  ['site=Building A', 'a'],
  ['pum site=Building A store=1', 'a'],
  ['site=Building valve', 'c'],
  ['site="Building V"', ''],
  ['site="Building" a', 'c'],
])('parseSearch: %j finds %j', (query, keys) => {
  const hasLabel = (label) => find([toSearchText([label])]) !== ''
  expect(find(parseSearch(query, hasLabel))).toBe(keys)
})

test.each([
  ['store=1', 'a'],
  ['site=Building A', 'a'],
  ['site="Building A"', 'a'],
  ['Building A', 'ab'],
  ['site=Building V', ''],
])('parseSearchTerm: %j finds %j', (query, keys) => {
  expect(find([parseSearchTerm(query)])).toBe(keys)
})

test('formatLabelQuery: any label is read back as that label alone', () => {
  const values = fc.string({ unit: fc.constantFrom('a', ' ', '"', '=') })
  fc.assert(
    fc.property(values, (value) => {
      const label = `site=${value}`
      expect(parseSearch(formatLabelQuery(label), () => false)).toEqual([toSearchText([label])])
    }),
  )
})
