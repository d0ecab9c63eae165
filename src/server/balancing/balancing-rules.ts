import { parseAffinityMode, type AffinityMode } from '../../announcement/affinity-mode.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import { assert } from '../../std/assert.ts'
import { EndpointRules } from '../policy/endpoint-rules.ts'
import { type LabelRoute, labelRouteOf } from './label-route.ts'
import type { AffinityRule, RouteRule } from './settings.ts'

export interface BalancingSettings {
  readonly affinity: readonly AffinityRule[]
  readonly routes: readonly RouteRule[]
}

/** The operator's rules for the choice between the listeners of an endpoint. */
export class BalancingRules {
  private readonly affinity = new EndpointRules<AffinityMode>()
  private readonly routes = new EndpointRules<LabelRoute>()

  constructor(settings: BalancingSettings) {
    this.configure(settings)
  }

  configure({ affinity, routes }: BalancingSettings): void {
    this.affinity.configure(
      affinity.map(({ endpoint, mode: text }) => {
        const mode = parseAffinityMode(text)
        assert(mode !== undefined, 'a configured mode was checked')
        return [endpoint, mode] as const
      }),
    )
    this.routes.configure(routes.map((rule) => [rule.endpoint, labelRouteOf(rule)] as const))
  }

  /** `proxy.affinity`. Undefined without a rule: then the listeners of the endpoint decide. */
  affinityOf(routeKey: RouteKey): AffinityMode | undefined {
    return this.affinity.of(routeKey)[0]
  }

  /** `proxy.routes` */
  routesOf(routeKey: RouteKey): readonly LabelRoute[] {
    return this.routes.of(routeKey)
  }
}
