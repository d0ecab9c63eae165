import { expect, test } from 'vitest'
import { authorizeCaller, readParameters } from './api.ts'
import { ApiError } from './api-error.ts'
import type { Scope } from './operation.ts'
import { flag, integer, list, optional, text, stringEnum } from './schema.ts'

/** The status of the refusal of a request with these fields; 200 for none. */
function statusOf(
  scope: Scope,
  headers: Readonly<Record<string, string>>,
  rules = { isAuthDisabled: true, isLoopbackPort: true },
): number {
  const rawHeaders = Object.entries(headers).flat()
  return authorizeCaller({ headers, rawHeaders }, scope, rules)?.status ?? 200
}

const LOCAL = { host: 'localhost:8002' }

test.each([
  [LOCAL, 200],
  [{ host: '127.0.0.1:8002' }, 200],
  [{ host: '[::1]:8002' }, 200],
  [{ host: 'node-1:8002' }, 403],
  [{ host: '10.0.0.1:8002' }, 403],
  [{}, 403],
  [{ ...LOCAL, 'x-forwarded-for': '10.0.0.7' }, 403],
  [{ ...LOCAL, forwarded: 'for=10.0.0.7' }, 403],
  [{ ...LOCAL, via: '1.1 proxy' }, 403],
])(
  'authorizeCaller: without authentication, a write with headers %j gets %i',
  (headers, status) => {
    expect(statusOf('write', headers)).toBe(status)
    expect(statusOf('local', headers)).toBe(status)
    expect(statusOf('read', headers)).toBe(200)
  },
)

test('authorizeCaller: without authentication, a non-loopback port allows reads but not writes', () => {
  const rules = { isAuthDisabled: true, isLoopbackPort: false }
  expect(statusOf('write', LOCAL, rules)).toBe(403)
  expect(statusOf('read', LOCAL, rules)).toBe(200)
})

test('authorizeCaller: with authentication, a remote caller with an accepted token may write', () => {
  const rules = { isAuthDisabled: false, isLoopbackPort: false }
  expect(statusOf('write', { host: 'node-1:8002' }, rules)).toBe(200)
})

test.each([
  [{ ...LOCAL, origin: 'http://localhost:8002' }, 200],
  [{ ...LOCAL, origin: 'http://LOCALHOST:8002' }, 200],
  [{ ...LOCAL, origin: 'http://localhost:3000' }, 403],
  [{ ...LOCAL, origin: 'https://evil.example' }, 403],
  [{ ...LOCAL, origin: 'null' }, 403],
  [{ ...LOCAL, 'sec-fetch-site': 'none' }, 200],
  [{ ...LOCAL, 'sec-fetch-site': 'cross-site' }, 403],
  [{ ...LOCAL, 'sec-fetch-site': 'same-site' }, 403],
  // A proxy with TLS has changed the host.
  [{ ...LOCAL, 'sec-fetch-site': 'same-origin', origin: 'https://piko.example' }, 200],
])('authorizeCaller: a browser request with headers %j gets %i', (headers, status) => {
  for (const isAuthDisabled of [true, false]) {
    expect(statusOf('read', headers, { isAuthDisabled, isLoopbackPort: true })).toBe(status)
  }
})

test.each([
  [LOCAL, false, /reachable from other machines; set admin\.auth, or set admin\.bind_addr/],
  [{ host: 'node-1:8002' }, true, /direct request to localhost/],
  [{ ...LOCAL, via: '1.1 proxy' }, true, /without a proxy/],
])(
  'authorizeCaller: the error for %j explains why the request was denied',
  (headers, isLoopbackPort, cause) => {
    const request = { headers, rawHeaders: Object.entries(headers).flat() }
    expect(
      authorizeCaller(request, 'write', { isAuthDisabled: true, isLoopbackPort })?.message,
    ).toMatch(cause)
  },
)

const members = {
  q: optional(text('', { maxLength: 5, pattern: '^[a-z]*$' })),
  limit: integer('', { minimum: 1, maximum: 10, default: 3 }),
  state: stringEnum('', ['online', 'gone', 'all'], 'online'),
  deep: optional(flag('')),
  ids: optional(list('', text(''))),
}

function read(query: string): unknown {
  const values = readParameters(members, new URLSearchParams(query), 'the query')
  return values instanceof ApiError ? `${values.status} ${values.message}` : values
}

test.each([
  ['', { limit: 3, state: 'online' }],
  ['q=abc&limit=10&state=gone', { q: 'abc', limit: 10, state: 'gone' }],
  ['deep', { limit: 3, state: 'online', deep: true }],
  ['deep=false&ids=a,b', { limit: 3, state: 'online', deep: false, ids: ['a', 'b'] }],
  ['limit=11', '400 "limit" must be at most 10'],
  ['limit=', '400 "limit" must be a whole number'],
  ['limit=1.5', '400 "limit" must be a whole number'],
  ['state=on', '400 "state" must be online, gone or all'],
  ['q=abcdef', '400 "q" is longer than 5 characters'],
  ['q=A', '400 "q" must match the regular expression ^[a-z]*$'],
  ['deep=yes', '400 "deep" must be true or false'],
  [
    'page=2',
    '400 the query contains the unknown field "page"; ' +
      'the valid fields are q, limit, state, deep, ids',
  ],
  [
    '__proto__=1',
    '400 the query contains the unknown field "__proto__"; ' +
      'the valid fields are q, limit, state, deep, ids',
  ],
])('readParameters: parses %j as %j', (query, values) => {
  expect(read(query)).toEqual(values)
})

test('readParameters: a parameter without a default is required', () => {
  const values = readParameters({ jti: text('') }, [], 'the query')
  expect(values).toMatchObject({
    message: 'the query lacks the required field "jti"',
  })
})
