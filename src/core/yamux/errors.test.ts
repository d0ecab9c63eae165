import { expect, test } from 'vitest'
import { toGoAwayCode, YAMUX_ERRORS, YamuxError } from './errors.ts'
import type { YamuxErrorCode } from './errors.ts'

const codes = Object.keys(YAMUX_ERRORS) as YamuxErrorCode[]

test('toGoAwayCode: only session-level errors map to a GoAway code, and never to `normal`', () => {
  const told = codes.filter((code) => toGoAwayCode(new YamuxError(code)) !== undefined)
  expect(told).toEqual(['protocol', 'flood', 'keep-alive-timeout'])
  for (const code of told) {
    expect(YAMUX_ERRORS[code].scope).toBe('session')
    expect(toGoAwayCode(new YamuxError(code))).toBeGreaterThan(0)
  }
})

test('YamuxError: uses the default message for its error code', () => {
  const cause = new Error('EPIPE')
  expect(new YamuxError('refused').message).toBe('the peer did not accept the stream')
  const error = new YamuxError('connection-lost', 'socket gone', { cause })
  expect([error.code, error.message, error.cause]).toEqual([
    'connection-lost',
    'socket gone',
    cause,
  ])
})
