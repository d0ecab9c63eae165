import { expect, test } from 'vitest'
import { isDialFailure } from './dial-failure.ts'

function failed(syscall: string): Error {
  return Object.assign(new Error(`${syscall} ECONNREFUSED`), { syscall })
}

test.each<[string, unknown, boolean]>([
  ['a refused connection', failed('connect'), true],
  ['an unknown name', failed('getaddrinfo'), true],
  ['a broken connection', failed('read'), false],
  ['an error caused by a failed dial', new Error('lost', { cause: failed('connect') }), true],
  [
    'failed dials to all addresses of a host',
    new AggregateError([failed('connect'), failed('connect')]),
    true,
  ],
  [
    'an AggregateError that includes another error',
    new AggregateError([failed('connect'), new Error()]),
    false,
  ],
  ['no error at all', undefined, false],
])('isDialFailure: %s', (_name, error, expected) => {
  expect(isDialFailure(error)).toBe(expected)
})
