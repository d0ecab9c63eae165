import { expect, test } from 'vitest'
import { DisappearedEndpoints } from './disappeared-endpoints.ts'
import { asRouteKey } from './route-key.ts'

test('DisappearedEndpoints: evicts entries above the size limit or past their TTL', () => {
  const disappeared = new DisappearedEndpoints({ ttlMs: 1_000, endpointsMax: 3 })
  for (let i = 0; i < 5; i++) disappeared.add(asRouteKey(`e${i}`), i)
  expect(disappeared.size).toBe(3)
  expect(disappeared.has(asRouteKey('e1'), 4)).toBe(false)
  expect(disappeared.has(asRouteKey('e4'), 4)).toBe(true)
  disappeared.add(asRouteKey('late'), 5_000)
  expect(disappeared.size).toBe(1)
})

test('DisappearedEndpoints: restarts the TTL when an endpoint disappears again', () => {
  const disappeared = new DisappearedEndpoints({ ttlMs: 1_000, endpointsMax: 2 })
  disappeared.add(asRouteKey('a'), 0)
  disappeared.add(asRouteKey('b'), 100)
  disappeared.add(asRouteKey('a'), 900)
  disappeared.add(asRouteKey('c'), 950)
  expect(disappeared.has(asRouteKey('a'), 1_800)).toBe(true)
  expect(disappeared.has(asRouteKey('b'), 1_000)).toBe(false)
})
