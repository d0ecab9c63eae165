import { expect, test } from 'vitest'
import { findByHost, normalizeHost } from './host-name.ts'

test.each([
  ['App.Example.com.:8000', 'app.example.com'],
  ['app.example.com:', 'app.example.com'],
  ['app.example.com.', 'app.example.com'],
  ['LOCALHOST', 'localhost'],
  ['[::1]:80', '[::1]'],
])('normalizeHost: normalizes %s to %s', (host, name) => {
  expect(normalizeHost(host)).toBe(name)
})

test('findByHost: an exact hostname takes precedence over a wildcard, and a wildcard matches one DNS label', () => {
  const values = new Map([
    ['app.example.com', 'exact'],
    ['*.example.com', 'wildcard'],
  ])
  expect(findByHost(values, 'app.example.com')).toBe('exact')
  expect(findByHost(values, 'shop.example.com')).toBe('wildcard')
  for (const name of ['example.com', 'a.shop.example.com', '.example.com', 'com', '']) {
    expect(findByHost(values, name)).toBeUndefined()
  }
})
