import { expect, test } from 'vitest'
import { createTemporaryRejection } from './admission.ts'

test('a temporary enrollment rejection has the wire format that 1.2.3 nodes read', () => {
  expect(createTemporaryRejection(409, 'busy', 2)).toEqual({
    status: 409,
    error: 'busy',
    fields: { 'Retry-After': '2' },
  })
})
