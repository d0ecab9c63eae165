import { expect, test } from 'vitest'
import { callerError } from './api-caller.ts'
import type { Scope } from './operation.ts'

/** The status of the refusal of a request with these fields; 200 for none. */
function statusOf(
  scope: Scope,
  headers: Readonly<Record<string, string>>,
  rules = { isOpen: true, isLoopbackPort: true },
): number {
  const rawHeaders = Object.entries(headers).flat()
  return callerError({ headers, rawHeaders }, scope, rules)?.status ?? 200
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
])('callerError: without keys, a write with the fields %j gets %i', (headers, status) => {
  expect(statusOf('write', headers)).toBe(status)
  expect(statusOf('local', headers)).toBe(status)
  expect(statusOf('read', headers)).toBe(200)
})

test('callerError: without keys, no caller of a public port is local', () => {
  const rules = { isOpen: true, isLoopbackPort: false }
  expect(statusOf('write', LOCAL, rules)).toBe(403)
  expect(statusOf('read', LOCAL, rules)).toBe(200)
})

test('callerError: with keys, the token has decided', () => {
  const rules = { isOpen: false, isLoopbackPort: false }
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
])('callerError: a page with the fields %j gets %i', (headers, status) => {
  for (const isOpen of [true, false]) {
    expect(statusOf('read', headers, { isOpen, isLoopbackPort: true })).toBe(status)
  }
})

test.each([
  [LOCAL, false, /open to other machines.*also on its own machine: set admin\.bind_addr/],
  [{ host: 'node-1:8002' }, true, /another name than localhost: use localhost/],
  [{ ...LOCAL, via: '1.1 proxy' }, true, /came through a proxy/],
])('callerError: the refusal of %j names its cause', (headers, isLoopbackPort, cause) => {
  const request = { headers, rawHeaders: Object.entries(headers).flat() }
  expect(callerError(request, 'write', { isOpen: true, isLoopbackPort })?.error).toMatch(cause)
})
