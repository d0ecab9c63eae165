import type { RouteKey } from '../../cluster/route-key.ts'
import { splitRouteKey } from '../tenants/route-key.ts'
import { endpointPattern } from '../balancing/endpoint-pattern.ts'

/** Clients can name any endpoint, so that the memory of what rules say has a bound. */
const REMEMBERED_MAX = 10_000

const NONE: readonly never[] = []

/** Rules of the configuration for the endpoints that a pattern names. */
export class EndpointRules<Rule extends object> {
  private rules: readonly { readonly endpoint: RegExp; readonly rule: Rule }[] = []
  private readonly known = new Map<RouteKey, readonly Rule[]>()

  /** Replaces all rules. Each comes with the pattern of its endpoints. */
  configure(rules: readonly (readonly [endpoint: string, rule: Rule])[]): void {
    this.known.clear()
    this.rules = rules.map(([endpoint, rule]) => ({ endpoint: endpointPattern(endpoint), rule }))
  }

  /** The rules for an endpoint, in the order of the configuration. */
  of(routeKey: RouteKey): readonly Rule[] {
    if (this.rules.length === 0) return NONE
    const known = this.known.get(routeKey)
    if (known !== undefined) return known
    if (this.known.size >= REMEMBERED_MAX) this.known.clear()
    const { endpointId } = splitRouteKey(routeKey)
    const found = this.rules.filter(({ endpoint }) => endpoint.test(endpointId))
    const rules = found.length === 0 ? NONE : found.map(({ rule }) => rule)
    this.known.set(routeKey, rules)
    return rules
  }
}
