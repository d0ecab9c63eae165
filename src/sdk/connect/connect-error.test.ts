import { expect, test } from 'vitest'
import { DialError } from '#io/net/outbound/dial-error.ts'
import { identifyError } from '#core/protocol/error-strings.ts'
import { toConnectError } from './connect-error.ts'
import { PikoError } from './piko-error.ts'

const STATUSES = Array.from({ length: 500 }, (_, i) => 100 + i)

function finalStatuses(origin: { isFromNode: boolean; error?: object }): number[] {
  return STATUSES.filter((status) => {
    const error = new DialError('status', 'text', { status, ...origin })
    return !toConnectError(error).retryable
  })
}

test('toConnectError: only 400, 401, 403, 404 and 409 responses from a Piko node are non-retryable', () => {
  expect(finalStatuses({ isFromNode: true })).toEqual([400, 401, 403, 404, 409])
})

test('toConnectError: non-retryable statuses are recognized when the error body comes from Go Piko', () => {
  const origin = { isFromNode: false, error: identifyError('endpoint not permitted') }
  expect(finalStatuses(origin)).toEqual([400, 401, 403, 404, 409])
})

test('toConnectError: every status from a proxy in front of Piko is retryable', () => {
  expect(finalStatuses({ isFromNode: false })).toEqual([])
  expect(finalStatuses({ isFromNode: false, error: identifyError('log in first') })).toEqual([])
})

test("toConnectError: a rejection keeps the server's status and message", () => {
  const options = { status: 401, isFromNode: true }
  const error = toConnectError(new DialError('status', '401: invalid token', options))
  expect(error).toMatchObject({
    name: 'PikoError',
    code: 'unauthorized',
    status: 401,
    message: '401: invalid token',
  })
})

test.each([
  ['network', 'unreachable', true],
  ['proxy', 'proxy-refused', true],
  ['aborted', 'aborted', false],
] as const)('toConnectError: maps %s to %s', (code, expected, retryable) => {
  expect(toConnectError(new DialError(code, 'text'))).toMatchObject({ code: expected, retryable })
})

test('toConnectError: returns a PikoError unchanged, and wraps other errors as the cause', () => {
  const failed = new PikoError('token-failed')
  expect(toConnectError(failed)).toBe(failed)
  const cause = new Error('boom')
  expect(toConnectError(cause)).toMatchObject({ code: 'unreachable', cause })
})
