import { expect, test } from 'vitest'
import { parseFailure, serializeFailure } from './service-failure.ts'

test('a service failure round-trips through its header', () => {
  const failure = { cause: 'timeout', reason: '127.0.0.1:3000 did not respond; 10s' } as const
  expect(parseFailure(serializeFailure(failure))).toEqual(failure)
})

test('a failure reason is sanitized to prevent header injection', () => {
  const written = serializeFailure({
    cause: 'service_failed',
    reason: `a\r\nSet-Cookie: é${'x'.repeat(999)}`,
  })
  expect(written).toMatch(/^service_failed; a\?\?Set-Cookie: \?x+$/)
  expect(parseFailure(written)?.reason).toHaveLength(255)
})

test('a malformed failure header is ignored', () => {
  for (const field of [undefined, '', 'timeout', 'no_upstreams; a', 'toString; a']) {
    expect(parseFailure(field)).toBeUndefined()
  }
})
