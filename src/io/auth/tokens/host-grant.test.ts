import { expect, test } from 'vitest'
import { ANY_HOST, coversHost, readHosts } from './host-grant.ts'

test.each([
  ['app.example.com', 'app.example.com', true],
  ['App.Example.com.', 'app.example.com', true],
  ['*.example.com', 'app.example.com', true],
  ['*.example.com', '*.example.com', true],
  ['*', '*.example.com', true],
  ['*.example.com', 'example.com', false],
  ['*.example.com', 'a.b.example.com', false],
  ['app.example.com', '*.example.com', false],
  ['example.com', 'app.example.com', false],
  ['https://app.example.com', 'app.example.com', false],
])('a token for the host %s allows claiming %s: %s', (pattern, host, isPermitted) => {
  expect(coversHost(readHosts([pattern]), host)).toBe(isPermitted)
})

test('an empty host pattern list allows no host, and a single-label hostname requires an exact match', () => {
  expect(coversHost([], 'app.example.com')).toBe(false)
  expect(coversHost(['*.com'], 'localhost')).toBe(false)
  expect(coversHost(ANY_HOST, 'localhost')).toBe(true)
})
