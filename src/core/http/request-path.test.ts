import { expect, test } from 'vitest'
import { ORDINARY_PATHS } from '#test/support/http/ordinary-names.ts'
import { ANY_PATH, matchPathPrefix, parseRequestPath, splitPath } from './request-path.ts'

const match = (target, prefix) => matchPathPrefix(parseRequestPath(target), splitPath(prefix))

test.each(ORDINARY_PATHS)('%s matches its own prefix and no other', (path) => {
  expect(match(path, '/admin')).toBe('no')
  expect(match(`/api${path}`, '/api')).toBe('yes')
  expect(match(`/api${path}`, '/api/admin')).toBe('no')
})

test.each([
  ['/caf%C3%A9/x', '/café', 'yes'],
  ['/%7Eann', '/~ann', 'yes'],
  ['/c++/x', '/c++', 'yes'],
  ['/c++', '/c', 'no'],
  ['/%6fpen', '/open', 'maybe'],
  ['/cafe', '/café', 'maybe'],
  ['/caf%E9', '/café', 'maybe'],
  ['/%B9%DC%C0%ED', '/管理', 'maybe'],
  ['/my+docs', '/my docs', 'maybe'],
  ['/%ffad%ffmin', '/admin', 'maybe'],
  ['//host/admin', '/admin', 'maybe'],
  ['/%09/host/admin', '/admin', 'maybe'],
  ['/static../admin', '/admin', 'maybe'],
  ['/a;x%2fy/b', '/a/b', 'maybe'],
  ['/admin:$i30:$INDEX_ALLOCATION/x', '/admin', 'maybe'],
  [`/a${'/.'.repeat(100)}/b`, '/a/b', 'maybe'],
  ['/a%20b'.repeat(100), '/admin', 'no'],
])('%s under %s: %s', (target, prefix, expected) => {
  expect(match(target, prefix)).toBe(expected)
})

test('the work on a very long path is limited', () => {
  expect(parseRequestPath(`/${'%EF%B7%BA'.repeat(3_000)}`)).toBe(ANY_PATH)
})

test.each([
  '/a/..',
  '/a/....//b',
  '/a/.%2>/b',
  '/a/.%252%09e/b',
  '/a/.%ef%25bc%258e/b',
  '/a/.%25c0%25ae/b',
  '/a/.%E2%80%8D./b',
  '/a/..%C2%A5b',
  '/a/.%ud800./b',
  `/a/.%${'25'.repeat(20)}2e/b`,
])('%s may lead anywhere', (target) => {
  expect(parseRequestPath(target)).toBe(ANY_PATH)
})
