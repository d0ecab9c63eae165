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
    const lowercased = routeKey.toLowerCase()
    if (lowercased === routeKey) return
    const routeKeys = this.byLowerCase.get(lowercased) ?? new Set()
    this.byLowerCase.set(lowercased, routeKeys.add(routeKey))
  }

  remove(routeKey: RouteKey): void {
    const lowercased = routeKey.toLowerCase()
    const routeKeys = this.byLowerCase.get(lowercased)
    if (routeKeys?.delete(routeKey) === true && routeKeys.size === 0)
      this.byLowerCase.delete(lowercased)
  }

  /** Returns the indexed route keys that match `routeKey` case-insensitively. */
  findVariants(routeKey: RouteKey): Iterable<RouteKey> {
    return this.byLowerCase.get(routeKey.toLowerCase()) ?? []
  }
}
