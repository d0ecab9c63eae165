import { expect, test } from 'vitest'
import { RepeatFilter } from './repeat-filter.ts'

test('RepeatFilter: allows each distinct message once per interval', () => {
  const filter = new RepeatFilter(10)
  expect(filter.isNew('a', 0)).toBe(true)
  expect(filter.isNew('b', 1)).toBe(true)
  expect(filter.isNew('a', 9)).toBe(false)
  expect(filter.isNew('a', 10)).toBe(true)
  filter.clear()
  expect(filter.isNew('a', 11)).toBe(true)
})

test('RepeatFilter: memory stays bounded with any number of distinct messages', () => {
  const filter = new RepeatFilter(10)
  for (let i = 0; i < 100; i++) filter.isNew(String(i), 0)
  expect(filter.isNew('0', 1)).toBe(false)
  expect(filter.isNew('one too many', 1)).toBe(true)
  expect(filter.isNew('0', 1)).toBe(true)
})

test('RepeatFilter: with a capacity of 1, a message that differs from the previous message is never suppressed', () => {
  const filter = new RepeatFilter(10, 1)
  expect(['a', 'a', 'b', 'a'].map((text) => filter.isNew(text, 0))).toEqual([
    true,
    false,
    true,
    true,
  ])
})
