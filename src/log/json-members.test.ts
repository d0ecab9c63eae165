import fc from 'fast-check'
import { pino } from 'pino'
import { expect, test } from 'vitest'
import { jsonMembers } from './json-members.ts'
import type { LogFields } from './logger.ts'

function parsed(fields: LogFields): unknown {
  return JSON.parse(`{"level":30${jsonMembers(fields)}}`)
}

function parsedFromPino(fields: LogFields): unknown {
  let line = ''
  pino({ base: null, timestamp: false }, { write: (text) => (line = text) }).info(fields)
  return JSON.parse(line)
}

test('jsonMembers: a reader gets the same values as from pino', () => {
  const value = fc.oneof(fc.anything({ withDate: true }), fc.bigInt())
  fc.assert(
    fc.property(value, value, (a, b) => {
      const fields = { a, 'b "\n': b }
      expect(parsed(fields)).toEqual(parsedFromPino(fields))
    }),
  )
})

test('jsonMembers: only a value inside itself is circular, not one that appears twice', () => {
  const twice = { size: 1n }
  const circle: Record<string, unknown> = { first: twice, second: [twice] }
  circle['inner'] = { circle }
  expect(jsonMembers({ circle })).toBe(
    ',"circle":{"first":{"size":1},"second":[{"size":1}],"inner":{"circle":"[Circular]"}}',
  )
  expect(parsed({ circle })).toEqual(parsedFromPino({ circle }))
})

test('jsonMembers: a value that throws costs no other field', () => {
  const broken = {
    toJSON: () => {
      throw new Error('broken')
    },
  }
  expect(jsonMembers({ broken, absent: undefined, n: 1 })).toBe(',"broken":"[unreadable]","n":1')
})
