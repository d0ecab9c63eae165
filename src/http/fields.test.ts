import { expect, test } from 'vitest'
import {
  fieldCount,
  fieldValue,
  fieldValues,
  listMembers,
  withoutField,
  requestHeadBytes,
} from './fields.ts'

const FIELDS = ['Accept', 'a', 'X-Other', 'b', 'ACCEPT', 'c, \t D ,,e', 'accept', '']

test('fieldValue: ignores case and returns the first field', () => {
  expect(fieldValue(FIELDS, 'accept')).toBe('a')
  expect(fieldValue(FIELDS, 'x-other')).toBe('b')
})

test('fieldValue: does not take a value for a name', () => {
  expect(fieldValue(['x', 'host', 'y', 'host'], 'host')).toBeUndefined()
})

test('fieldValues: returns all fields of a name in order', () => {
  expect(fieldValues(FIELDS, 'accept')).toEqual(['a', 'c, \t D ,,e', ''])
  expect(fieldCount(FIELDS, 'accept')).toBe(3)
  expect(fieldCount(FIELDS, 'absent')).toBe(0)
})

test('withoutField: removes the field in all lines and cases, and keeps the order', () => {
  const fields = ['A', '1', 'Trailer', 'x', 'b', '2', 'trailer', 'y', 'A', '3']
  expect(withoutField(fields, 'trailer')).toEqual(['A', '1', 'b', '2', 'A', '3'])
})

test('listMembers: reads all lines, trims, lower-cases, and drops empty members', () => {
  expect(listMembers(FIELDS, 'accept')).toEqual(['a', 'c', 'd', 'e'])
})

test('listMembers: a no-break space is not a blank', () => {
  expect(listMembers(['Connection', '\xa0upgrade'], 'connection')).toEqual(['\xa0upgrade'])
})

test('listMembers: keeps a member with many blanks inside as it is', () => {
  const value = `a${' '.repeat(60_000)}b`
  expect(listMembers(['Connection', value], 'connection')).toEqual([value])
})

test('requestHeadBytes: a head has as many bytes as its lines', () => {
  const head = 'GET /a HTTP/1.1\r\nHost: b\r\nAccept: */*\r\n\r\n'
  expect(requestHeadBytes('GET', '/a', ['Host', 'b', 'Accept', '*/*'])).toBe(head.length)
  expect(requestHeadBytes('GET', '/', [])).toBe('GET / HTTP/1.1\r\n\r\n'.length)
})
