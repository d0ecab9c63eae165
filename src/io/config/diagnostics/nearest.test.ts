import { expect, test } from 'vitest'
import { findClosestMatch } from './nearest.ts'

const known = ['bind_addr', 'advertise_addr', 'timeout', 'access_log', 'tls', 'auth']

test.each([
  ['bind_adr', 'bind_addr'],
  ['bindAddr', 'bind_addr'],
  ['bind-addr', 'bind_addr'],
  ['tiemout', 'timeout'],
  ['timeouts', 'timeout'],
  ['tsl', 'tls'],
  ['advertised_address', 'advertise_addr'],
  ['colour', undefined],
  ['x', undefined],
  ['', undefined],
  ['z'.repeat(10_000), undefined],
])('the "did you mean" suggestion for %s is %s', (written, meant) => {
  expect(findClosestMatch(written, known)).toBe(meant)
})
