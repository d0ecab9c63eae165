import { expect, test } from 'vitest'
import { mergeWriteResults } from './record-backend.ts'

test('mergeWriteResults: keeps each warning and missing node once', () => {
  const missing = [{ id: 'n2', error: 'unreachable' }]
  expect(mergeWriteResults([{ durable: true }])).toEqual({ durable: true })
  expect(
    mergeWriteResults([
      { durable: true, warnings: ['a'], missing_nodes: missing },
      { durable: false, warnings: ['a', 'b'], missing_nodes: missing },
    ]),
  ).toEqual({ durable: false, warnings: ['a', 'b'], missing_nodes: missing })
})
