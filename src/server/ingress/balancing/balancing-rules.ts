import { parseAffinityMode, type AffinityMode } from '#core/protocol/affinity-mode.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import { assert } from '#std/assert.ts'
import { splitRouteKey } from '../../base/tenants/route-key.ts'
import { coversPattern } from './endpoint-pattern.ts'
import { type LabelRoute, toLabelRoute } from './label-route.ts'
import type { AffinityRule, RouteRule } from './settings.ts'

export interface BalancingSettings {
  readonly affinity: readonly AffinityRule[]
  readonly routes: readonly RouteRule[]
}

/** The load balancing rules for one endpoint. See `getAffinity` and `getRoutes`. */
export interface EndpointBalancing {
  readonly affinity: AffinityMode | undefined
  readonly routes: readonly LabelRoute[]
}

/** Rules in configuration order, each paired with its endpoint pattern. */
type PatternRules<Rule> = readonly (readonly [pattern: string, Rule])[]

/** The operator's rules for load balancing across an endpoint's listeners. */
export class BalancingRules {
  private affinityRules: PatternRules<AffinityMode> = []
  private routeRules: PatternRules<LabelRoute> = []

  constructor(settings: BalancingSettings) {
    this.configure(settings)
  }

  configure({ affinity, routes }: BalancingSettings): void {
    this.affinityRules = affinity.map(({ endpoint, mode: text }) => {
      const mode = parseAffinityMode(text)
      assert(mode !== undefined, 'configured affinity modes have already been validated')
      return [endpoint, mode]
    })
    this.routeRules = routes.map((rule) => [rule.endpoint, toLabelRoute(rule)])
  }

  /**
   * Returns the endpoint's `proxy.affinity` mode. Undefined if no rule matches, in which case its
   * listeners choose the mode.
   */
  getAffinity(routeKey: RouteKey): AffinityMode | undefined {
    return findMatchingRules(this.affinityRules, routeKey)[0]
  }

  /** Returns the `proxy.routes` entries that match the endpoint. */
  getRoutes(routeKey: RouteKey): readonly LabelRoute[] {
    return findMatchingRules(this.routeRules, routeKey)
  }
}

function findMatchingRules<Rule>(rules: PatternRules<Rule>, routeKey: RouteKey): Rule[] {
  if (rules.length === 0) return []
  const { endpointId } = splitRouteKey(routeKey)
  return rules.filter(([pattern]) => coversPattern(pattern, endpointId)).map(([, rule]) => rule)
}
