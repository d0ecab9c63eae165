import { expect, test } from 'vitest'
import { tryParseJson, shapeValidator } from './shape.ts'

const parse = shapeValidator({ id: 'text', count: 'integer?', items: 'list?', data: 'object?' })

test.each([{ id: '' }, { id: 'a', count: 1, items: [], data: {} }, { id: 'a', later: true }])(
  'shapeValidator: accepts %j',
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
])('shapeValidator: rejects %j', (value) => expect(parse(value)).toBeUndefined())

test('tryParseJson: returns undefined for invalid JSON, and null for null', () => {
  const texts = ['{"a":[1]}', 'null', '', '{"secret']
  expect(texts.map((text) => tryParseJson(text))).toEqual([{ a: [1] }, null, undefined, undefined])
})
