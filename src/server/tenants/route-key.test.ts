import { expect, test } from 'vitest'
import type { RouteKey } from '../../cluster/route-key.ts'
import { ROUTE_KEY_BYTES_MAX, endpointIdError } from '../../net/endpoint-id.ts'
import { toRouteKey, displayName } from './route-key.ts'

test('RouteKey: equals the endpoint id without a tenant, and differs between tenants', () => {
  expect(toRouteKey('', 'orders')).toBe('orders')
  const keys = [toRouteKey('', 'orders'), toRouteKey('acme', 'orders'), toRouteKey('b', 'orders')]
  expect(new Set(keys).size).toBe(3)
  expect(displayName(toRouteKey('acme', 'orders'))).toBe('acme/orders')
})

test('RouteKey: passing an endpoint id as a route key is a compile error', () => {
  const route = (routeKey: RouteKey): string => routeKey
  // @ts-expect-error an endpoint id may be that of any tenant
  expect(route('orders')).toBe('orders')
})

test("endpointIdError: rejects an id that looks like a tenant's route key", () => {
  expect(endpointIdError(toRouteKey('acme', 'orders'), '')).toBe(
    'endpoint id has control characters',
  )
  expect(endpointIdError('', '')).toBe('endpoint id is empty')
})

test('endpointIdError: the length limit applies to the route key in bytes', () => {
  expect(endpointIdError('x'.repeat(ROUTE_KEY_BYTES_MAX), '')).toBeUndefined()
  expect(endpointIdError('ü'.repeat(128), '')).toBe('endpoint id is longer than 255 bytes')
  expect(endpointIdError('x'.repeat(250), 'acme')).toBeUndefined()
  expect(endpointIdError('x'.repeat(251), 'acme')).toBe(
    'endpoint id is longer than 250 bytes, the limit for tenant acme',
  )
})
