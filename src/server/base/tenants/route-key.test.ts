import { expect, test } from 'vitest'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import { ROUTE_KEY_BYTES_MAX, validateEndpointId } from '#io/net/endpoint-id.ts'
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

test("validateEndpointId: rejects an id that looks like a tenant's route key", () => {
  expect(validateEndpointId(toRouteKey('acme', 'orders'), '')).toBe(
    'endpoint id has control characters',
  )
  expect(validateEndpointId('', '')).toBe('endpoint id is empty')
})

test('validateEndpointId: the length limit applies to the route key in bytes', () => {
  expect(validateEndpointId('x'.repeat(ROUTE_KEY_BYTES_MAX), '')).toBeUndefined()
  expect(validateEndpointId('ü'.repeat(128), '')).toBe('endpoint id is longer than 255 bytes')
  expect(validateEndpointId('x'.repeat(250), 'acme')).toBeUndefined()
  expect(validateEndpointId('x'.repeat(251), 'acme')).toBe(
    'endpoint id is longer than 250 bytes, the limit for tenant acme',
  )
})
