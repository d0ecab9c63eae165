import { expect, test } from 'vitest'
import { jsonOf, shaped } from './shape.ts'

const parse = shaped({ id: 'text', count: 'integer?', items: 'list?', data: 'object?' })

test.each([{ id: '' }, { id: 'a', count: 1, items: [], data: {} }, { id: 'a', later: true }])(
  'shaped: %j has the shape',
  (value) => expect(parse(value)).toBe(value),
)

test.each([
  [null],
  [['id']],
  [{}],
  [{ id: 1 }],
  [{ id: 'a', count: 1.5 }],
  [{ id: 'a', count: null }],
  [{ id: 'a', items: {} }],
  [{ id: 'a', data: [] }],
])('shaped: %j has not', (value) => expect(parse(value)).toBeUndefined())

test('jsonOf: text that is not JSON is undefined, and null stays null', () => {
  const texts = ['{"a":[1]}', 'null', '', '{"secret']
  expect(texts.map((text) => jsonOf(text))).toEqual([{ a: [1] }, null, undefined, undefined])
})
