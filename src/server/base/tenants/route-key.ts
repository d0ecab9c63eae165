import { asRouteKey, type RouteKey } from '#core/routing-table/route-key.ts'

/**
 * Separates the tenant from the endpoint in a route key. No endpoint id from a listener or client
 * can contain it, so a tenant's endpoints cannot be addressed from outside the tenant.
 */
const SEPARATOR = '\u001f'

/** Builds the route key for a tenant's endpoint. Without a tenant, it is just the endpoint id. */
export function toRouteKey(tenantId: string, endpointId: string): RouteKey {
  return asRouteKey(tenantPrefix(tenantId) + endpointId)
}

/** Returns the prefix that all of a tenant's route keys share. */
export function tenantPrefix(tenantId: string): string {
  return tenantId === '' ? '' : tenantId + SEPARATOR
}

/** Splits a route key into tenant and endpoint. The tenant is empty if there is none. */
export function splitRouteKey(routeKey: RouteKey): { tenantId: string; endpointId: string } {
  const separatorIndex = routeKey.indexOf(SEPARATOR)
  return {
    tenantId: routeKey.slice(0, Math.max(0, separatorIndex)),
    endpointId: routeKey.slice(separatorIndex + 1),
  }
}

/**
 * Formats a route key, or a string that contains one, for display: `acme/orders`. This is
 * unambiguous because tenant ids cannot contain a slash.
 */
export function displayName(text: string): string {
  return text.replace(SEPARATOR, '/')
}
