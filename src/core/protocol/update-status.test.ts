import { expect, test } from 'vitest'
import { REPORTED_KEYS_MAX, sanitizeUpdateStatus } from './update-status.ts'

const STATUS = { group: 'canary', bucket: 99, keys: [] }

test.each([{ group: 'a b' }, { bucket: 100 }, { bucket: -1 }, { keys: [1] }, { failure: {} }])(
  'sanitizeUpdateStatus: rejects %j',
  (change) => expect(sanitizeUpdateStatus({ ...STATUS, ...change })).toBeUndefined(),
)

test('sanitizeUpdateStatus: bounds and cleans a status without losing its failure', () => {
  const keys = Array.from({ length: REPORTED_KEYS_MAX + 1 }, (_, i) => `${i}`.padStart(16, '0'))
  const failure = {
    version: '1.0.0\n',
    attempt: 1,
    reason: 'a\u001B\u202Eb',
    message: 'x'.repeat(201),
  }
  expect(sanitizeUpdateStatus({ ...STATUS, keys: ['', ...keys], failure, extra: 1 })).toEqual({
    ...STATUS,
    keys: keys.slice(0, -1),
    failure: { version: '1.0.0', attempt: 1, reason: 'a b', message: 'x'.repeat(200) },
  })
})
