declare const BRAND: unique symbol

/**
 * The name that nodes route by: an endpoint ID qualified by its tenant (see
 * server/base/tenants/route-key.ts). A node derives it from the endpoint ID after authorizing the
 * request. The type is branded so that a bare endpoint ID cannot be passed by mistake, which could
 * reach another tenant's endpoint.
 */
export type RouteKey = string & { readonly [BRAND]: 'route key' }

/** Casts a string to a route key without validation, for example a key received from a peer. */
export function asRouteKey(text: string): RouteKey {
  return text as RouteKey
}
