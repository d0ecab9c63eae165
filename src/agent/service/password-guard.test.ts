import { expect, onTestFinished, test, vi } from 'vitest'
import { PasswordGuard } from './password-guard.ts'

const basic = (credentials) => `Basic ${Buffer.from(credentials).toString('base64')}`

function attempt(guard, password, client = '192.0.2.1', nowMs = 0) {
  const authorization = basic(`ann:${password}`)
  const headers = ['Authorization', authorization, 'X-Forwarded-For', client]
  return guard.check({ headers }, nowMs).status ?? 200
}

test('after 10 wrong passwords a client must wait, even with the right one', () => {
  const guard = new PasswordGuard('secret')
  for (let i = 0; i < 10; i += 1) expect(attempt(guard, `guess ${i}`)).toBe(401)
  expect(attempt(guard, 'secret')).toBe(429)
  expect(attempt(guard, 'secret', '192.0.2.2')).toBe(200)
  expect(attempt(guard, 'secret', '192.0.2.1', 6_000)).toBe(200)
})

test('guesses from many addresses are limited, without locking out known clients', () => {
  const guard = new PasswordGuard('secret')
  expect(attempt(guard, 'secret')).toBe(200)
  for (let i = 0; i < 100; i += 1) expect(attempt(guard, 'guess', `10.0.0.${i}`)).toBe(401)
  expect(attempt(guard, 'guess', '10.0.1.1')).toBe(429)
  expect(attempt(guard, 'secret')).toBe(200)
})

test('a browser that keeps sending an outdated password is not locked out', () => {
  const guard = new PasswordGuard('secret')
  for (let i = 0; i < 200; i += 1) expect(attempt(guard, 'outdated')).toBe(401)
  expect(attempt(guard, 'secret')).toBe(200)
})

test('a password may contain colons and either Unicode normalization form', () => {
  expect(attempt(new PasswordGuard('caf\u00e9: 1'), 'cafe\u0301: 1')).toBe(200)
})

test('a password may be given as user:password, and guessing the user is limited', () => {
  const guard = new PasswordGuard('ann:secret')
  expect([attempt(guard, 'secret'), attempt(guard, 'ann:secret')]).toEqual([200, 200])
  const tryUser = (user) => guard.check({ headers: ['Authorization', basic(`${user}:secret`)] }, 0)
  for (let i = 0; i < 10; i += 1) expect(tryUser(`user${i}`).status).toBe(401)
  expect(tryUser('ann').status).toBe(429)
})

function signIn(guard, ...headers) {
  const head = { headers: ['Authorization', basic('ann:secret'), ...headers] }
  return guard.check(head, 0).responseHeaders[1]
}

test('the session cookie is host-only, and Secure over HTTPS', () => {
  const guard = new PasswordGuard('secret')
  expect(signIn(guard)).toMatch(/^piko_password=[^;]+; Path=\/; HttpOnly; SameSite=Lax$/)
  expect(signIn(guard, 'X-Forwarded-Proto', 'https')).toMatch(/; Secure$/)
})

test('an altered, foreign or expired cookie is refused, and an aging one is renewed', () => {
  onTestFinished(() => void vi.useRealTimers())
  const guard = new PasswordGuard('secret')
  const [cookie] = signIn(guard).split(';')
  const status = (value, by = guard) => by.check({ headers: ['Cookie', value] }, 0).status ?? 200
  expect(status(`piko_password=other; ${cookie}`)).toBe(200)
  expect(status(cookie.replace('=', '=9'))).toBe(401)
  expect(status(cookie.slice(0, -1))).toBe(401)
  expect(status(cookie, new PasswordGuard('changed'))).toBe(401)
  expect(signIn(guard, 'Cookie', cookie)).toBeUndefined()
  vi.setSystemTime(Date.now() + 13 * 3_600_000)
  expect(signIn(guard, 'Cookie', cookie)).toBeDefined()
  vi.setSystemTime(Date.now() + 11 * 3_600_000)
  expect(status(cookie)).toBe(401)
})

test('a session does not lift the limit on guesses', () => {
  const guard = new PasswordGuard('secret')
  const [cookie] = signIn(guard).split(';')
  const guess = (i) =>
    guard.check({ headers: ['Cookie', cookie, 'Authorization', basic(`ann:${i}`)] }, 0).status
  for (let i = 0; i < 10; i += 1) expect(guess(i)).toBeUndefined()
  expect(guess(10)).toBe(429)
})

const SIBLING = { origin: 'https://bob.test' }
const PREFLIGHT = { ...SIBLING, 'access-control-request-method': 'PUT' }
const NAVIGATION = { 'sec-fetch-site': 'same-site', 'sec-fetch-mode': 'navigate' }

test.each([
  ['curl', 200, 'POST', {}],
  ['a webhook that names its sender', 200, 'POST', { origin: 'events.example.com' }],
  ['its own form', 200, 'POST', { origin: 'null', 'sec-fetch-site': 'same-origin' }],
  ['its own WebSocket', 200, 'GET', { origin: 'http://ann.test' }],
  ['its own WebSocket behind a TLS proxy', 200, 'GET', { origin: 'https://ann.test' }],
  ['a proxy that rewrites Host', 200, 'GET', { ...SIBLING, 'x-forwarded-host': 'bob.test' }],
  ["a sibling's link", 200, 'GET', NAVIGATION],
  ["a sibling's form", 403, 'POST', NAVIGATION],
  ["a sibling's script tag", 403, 'GET', { 'sec-fetch-site': 'same-site' }],
  ["a sibling's WebSocket", 401, 'GET', { ...SIBLING, upgrade: 'websocket' }],
  ["a sibling's frame", 403, 'GET', { ...NAVIGATION, 'sec-fetch-dest': 'iframe' }],
  ["a sibling's object", 403, 'GET', { ...NAVIGATION, 'sec-fetch-dest': 'object' }],
  ["a sibling's prefetch", 403, 'GET', { 'sec-fetch-site': 'none', 'sec-purpose': 'prefetch' }],
  ['its own prefetch', 200, 'GET', { 'sec-fetch-site': 'same-origin', 'sec-purpose': 'prefetch' }],
  ['a preflight without Authorization', 403, 'OPTIONS', PREFLIGHT],
  [
    'a preflight for Authorization',
    204,
    'OPTIONS',
    { ...PREFLIGHT, 'access-control-request-headers': 'a,authorization' },
  ],
  ['a sandboxed page', 403, 'GET', { origin: 'null' }],
  ['a plain HTTP page', 403, 'GET', { origin: 'http://ann.test', 'x-forwarded-proto': 'https' }],
])("with a visitor's cookie or password, %s gets %i", (_, status, method, sent) => {
  const guard = new PasswordGuard('secret')
  const [cookie] = signIn(guard).split(';')
  for (const credentials of [{ cookie }, { authorization: basic(':secret') }]) {
    const head = {
      method,
      headers: Object.entries({ host: 'ann.test', ...sent, ...credentials }).flat(),
    }
    expect(guard.check(head, 0).status ?? 200).toBe(status)
    expect(head.headers.join()).not.toMatch(/piko_password|Basic/)
  }
})

test("a page of another origin needs the password, even in a visitor's session", () => {
  const guard = new PasswordGuard('secret')
  const [cookie] = signIn(guard).split(';')
  const statuses = ['bob.test:secret', 'bob.test:guess', 'eve.test:secret'].map((credentials) => {
    const headers = Object.entries({ ...SIBLING, cookie, authorization: basic(credentials) }).flat()
    return guard.check({ method: 'POST', headers }, 0).status ?? 200
  })
  expect(statuses).toEqual([200, 401, 403])
})
