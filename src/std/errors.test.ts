import { expect, test } from 'vitest'
import { CodedError, describeError, errorCode, StacklessError, toError } from './errors.ts'

test('describeError: joins a chain of causes into one line', () => {
  const cause = new CodedError('ECONNREFUSED', 'connect ECONNREFUSED 127.0.0.1:1')
  const error = new CodedError('dial-failed', 'dial upstream', { cause })
  expect(describeError(error)).toBe('dial upstream: connect ECONNREFUSED 127.0.0.1:1')
  expect(errorCode(error)).toBe('dial-failed')
})

test('describeError: lists each error of an AggregateError', () => {
  const error = new AggregateError([new Error('refused ::1'), new Error('refused 127.0.0.1')], '')
  expect(describeError(error)).toBe('refused ::1, refused 127.0.0.1')
})

test('any thrown value is converted to an Error', () => {
  expect(toError('text').message).toBe('text')
  expect(errorCode('text')).toBeUndefined()
  expect(errorCode({ code: 7 })).toBeUndefined()
})

test('StacklessError: has no stack frames, and leaves those of later errors alone', () => {
  const error = new StacklessError('lost', 'connection lost', { cause: new Error('reset') })
  expect(describeError(error)).toBe('connection lost: reset')
  expect(error.stack).not.toContain('\n')
  expect(new Error('bug').stack).toContain('errors.test.ts')
})
