import { expect, test } from 'vitest'
import { getRegisteredDomain } from './registered-domain.ts'

test.each([
  ['a.b.example.com', 'example.com'],
  ['*.piko.example.co.uk', 'example.co.uk'],
  ['piko.ann.me.uk', 'ann.me.uk'],
  ['shop.acme.duckdns.org', 'acme.duckdns.org'],
  ['my_app.piko.internal', 'piko.internal'],
  ['duckdns.org', 'duckdns.org'],
  ['localhost', 'localhost'],
  ['192.0.2.1', '192.0.2.1'],
])('the registered domain of %s is %s', (name, expected) => {
  expect(getRegisteredDomain(name)).toBe(expected)
})
