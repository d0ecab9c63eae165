import { asRouteKey, type RouteKey } from '../../cluster/route-key.ts'

/**
 * Separates the tenant from the endpoint in a route key. No endpoint id that a listener or a client
 * can send contains it: a tenant's endpoint cannot be named from outside of the tenant.
 */
const SEPARATOR = '\u001f'

/** The route key of a tenant's endpoint; outside of tenants it is the endpoint's id. */
export function routeKeyOf(tenantId: string, endpointId: string): RouteKey {
  return asRouteKey(tenantPrefix(tenantId) + endpointId)
}

/** What the route keys of all endpoints of a tenant begin with. */
export function tenantPrefix(tenantId: string): string {
  return tenantId === '' ? '' : tenantId + SEPARATOR
}

/** The tenant and the endpoint of a route key; the tenant is '' outside of tenants. */
export function splitRouteKey(routeKey: RouteKey): { tenantId: string; endpointId: string } {
  const at = routeKey.indexOf(SEPARATOR)
  return { tenantId: routeKey.slice(0, Math.max(0, at)), endpointId: routeKey.slice(at + 1) }
}

/**
 * A route key, or a text with one in it, as it is shown to people: `acme/orders`. Tenant ids have
 * no slash.
 */
export function shownName(text: string): string {
  return text.replace(SEPARATOR, '/')
}
