import type { RouteKey } from './route-key.ts'

/**
 * Indexes route keys that contain uppercase letters by their lowercase form. Endpoint IDs are
 * case-sensitive, but hostnames are not (RFC 9110 §4.2.3).
 *
 *     "foo-bar" ─▶ { "Foo-Bar", "FOO-bar" }
 */
export class EndpointNames {
  private readonly byLowerCase = new Map<string, Set<RouteKey>>()

  add(routeKey: RouteKey): void {
    const lowercaseKey = routeKey.toLowerCase()
    if (lowercaseKey === routeKey) return
    const routeKeys = this.byLowerCase.get(lowercaseKey) ?? new Set()
    this.byLowerCase.set(lowercaseKey, routeKeys.add(routeKey))
  }

  remove(routeKey: RouteKey): void {
    const lowercaseKey = routeKey.toLowerCase()
    const routeKeys = this.byLowerCase.get(lowercaseKey)
    if (routeKeys?.delete(routeKey) === true && routeKeys.size === 0)
      this.byLowerCase.delete(lowercaseKey)
  }

  /** Returns the indexed route keys that match `routeKey` case-insensitively. */
  findVariants(routeKey: RouteKey): Iterable<RouteKey> {
    return this.byLowerCase.get(routeKey.toLowerCase()) ?? []
  }
}
