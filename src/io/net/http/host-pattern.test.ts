import { expect, test } from 'vitest'
import { parseHostPattern } from './host-pattern.ts'
import { hostPattern } from './host-settings.ts'

test.each([
  ['App.Example.com', 'app.example.com'],
  ['app.example.com.', 'app.example.com'],
  ['*.EU.example.com', '*.eu.example.com'],
  ['Bücher.example', 'xn--bcher-kva.example'],
  ['*.bücher.example', '*.xn--bcher-kva.example'],
  ['my_app.example', 'my_app.example'],
  ['localhost', 'localhost'],
  ['10.0.0.7', '10.0.0.7'],
  ['10.7', '10.7'],
])('parseHostPattern: normalizes %s to %s', (text, value) => {
  expect(parseHostPattern(text)).toBe(value)
})

test.each([
  '*',
  '*.*.example.com',
  'a.*.example.com',
  'https://app.example.com',
  'app..example.com',
  'app.example.com/path',
  'b%C3%BCcher.example',
  `${'a'.repeat(64)}.example.com`,
  `${'a.'.repeat(127)}com`,
])('parseHostPattern: rejects %s', (text) => {
  expect(parseHostPattern(text)).toBeUndefined()
})

test('hostPattern: rejects a host with a port, and explains why', () => {
  expect(hostPattern({ help: 'A host.' }).parse('app.example.com:8443', 'host')).toEqual({
    refused: 'host must not include a port: a host name matches on every port',
  })
})
