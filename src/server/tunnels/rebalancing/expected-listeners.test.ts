import { expect, test } from 'vitest'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import { ExpectedListeners } from './expected-listeners.ts'

const LISTENER = { routeKey: asRouteKey('shop'), listenerId: 'a1' }

test('ExpectedListeners: a listener is expected to reconnect for 30 s, and only to its own endpoint', () => {
  const expected = new ExpectedListeners()
  expected.add([LISTENER], 0)
  expect(expected.has(LISTENER, 29_999)).toBe(true)
  expect(expected.has({ ...LISTENER, routeKey: asRouteKey('other') }, 1)).toBe(false)
  expect(expected.has(LISTENER, 30_000)).toBe(false)
})

test('ExpectedListeners: adding a listener again extends its expiry', () => {
  const expected = new ExpectedListeners()
  expected.add([LISTENER], 0)
  expected.add([LISTENER], 20_000)
  expected.add([], 40_000)
  expect(expected.has(LISTENER, 40_000)).toBe(true)
})
