import { expect, test } from 'vitest'
import {
  headerCount,
  headerValue,
  headerValues,
  headerListItems,
  withoutHeader,
  requestHeadBytes,
} from './headers.ts'

const FIELDS = ['Accept', 'a', 'X-Other', 'b', 'ACCEPT', 'c, \t D ,,e', 'accept', '']

test('headerValue: ignores case and returns the first match', () => {
  expect(headerValue(FIELDS, 'accept')).toBe('a')
  expect(headerValue(FIELDS, 'x-other')).toBe('b')
})

test('headerValue: does not mistake a value for a name', () => {
  expect(headerValue(['x', 'host', 'y', 'host'], 'host')).toBeUndefined()
})

test('headerValues: returns all values of a header in order', () => {
  expect(headerValues(FIELDS, 'accept')).toEqual(['a', 'c, \t D ,,e', ''])
  expect(headerCount(FIELDS, 'accept')).toBe(3)
  expect(headerCount(FIELDS, 'absent')).toBe(0)
})

test('withoutHeader: removes every occurrence regardless of case, and preserves the order', () => {
  const fields = ['A', '1', 'Trailer', 'x', 'b', '2', 'trailer', 'y', 'A', '3']
  expect(withoutHeader(fields, 'trailer')).toEqual(['A', '1', 'b', '2', 'A', '3'])
})

test('headerListItems: reads all occurrences, trims, lowercases, and drops empty items', () => {
  expect(headerListItems(FIELDS, 'accept')).toEqual(['a', 'c', 'd', 'e'])
})

test('headerListItems: does not treat a no-break space as whitespace', () => {
  expect(headerListItems(['Connection', '\xa0upgrade'], 'connection')).toEqual(['\xa0upgrade'])
})

test('headerListItems: preserves a long run of whitespace inside an item', () => {
  const value = `a${' '.repeat(60_000)}b`
  expect(headerListItems(['Connection', value], 'connection')).toEqual([value])
})

test('requestHeadBytes: equals the size of the serialized head', () => {
  const head = 'GET /a HTTP/1.1\r\nHost: b\r\nAccept: */*\r\n\r\n'
  expect(requestHeadBytes('GET', '/a', ['Host', 'b', 'Accept', '*/*'])).toBe(head.length)
  expect(requestHeadBytes('GET', '/', [])).toBe('GET / HTTP/1.1\r\n\r\n'.length)
})
