import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import { BoundedMap } from '#std/bounded-map.ts'
import type { BalancingRules, EndpointBalancing } from '../balancing/balancing-rules.ts'
import type { Verdict } from './access-request.ts'
import type { ListenerIdentity, RequestFilter } from './request-filter.ts'
import type { AccessRules } from './rules/access-rules.ts'
import type { AccessRule } from './rules/settings.ts'

/** All the configuration that applies to an endpoint's traffic. */
export interface EndpointPolicy {
  /**
   * The access rules that the endpoint's requests can match. If there are none, `proxy.auth`
   * decides.
   */
  readonly rules: readonly AccessRule[]
  /**
   * The request filters that features apply to the endpoint, in registration order. May be empty.
   */
  readonly filters: readonly RequestFilter[]
  /** True for TLS passthrough: the service has the certificate and terminates TLS itself. */
  readonly isTlsPassthrough: boolean
  /**
   * Session affinity and label routing for the endpoint. Undefined if any upstream may serve any
   * request.
   */
  readonly balancing: EndpointBalancing | undefined
}

/**
 * Returns a feature's filter for an endpoint. For endpoints without upstreams it is called on every
 * request, so it must be cheap and any state must live in the feature.
 */
export type FilterProvider = (routeKey: RouteKey) => RequestFilter | undefined

export interface EndpointPoliciesOptions {
  readonly table: Pick<ClusterTable, 'tlsEndpoints' | 'listeners'>
  readonly accessRules: Pick<AccessRules, 'get' | 'watch'>
  readonly balancingRules: BalancingRules
  /** Whether the endpoint has upstreams, here or on another node. */
  readonly isServed: (routeKey: RouteKey) => boolean
}

export const CACHED_POLICIES_MAX = 10_000

/**
 * Resolves an endpoint's policy with one cached lookup. Clients can request any endpoint name, so
 * only endpoints with upstreams are cached. Made-up names can neither fill the cache nor evict real
 * entries.
 */
export class EndpointPolicies {
  private readonly options: EndpointPoliciesOptions
  private readonly filterProviders: FilterProvider[] = []
  private readonly cache = new BoundedMap<RouteKey, EndpointPolicy>(CACHED_POLICIES_MAX)
  private readonly watchers: ((routeKey?: RouteKey) => void)[] = []

  constructor(options: EndpointPoliciesOptions) {
    this.options = options
    options.accessRules.watch(() => this.invalidate())
  }

  /** Registers a callback that runs whenever a policy is invalidated. */
  watch(onChange: (routeKey?: RouteKey) => void): void {
    this.watchers.push(onChange)
  }

  /** Filters run in the order in which their providers were added. */
  add(provider: FilterProvider): void {
    this.filterProviders.push(provider)
    this.invalidate()
  }

  /**
   * Invalidates an endpoint's policy, or all policies if `routeKey` is omitted. Open connections
   * are then re-evaluated.
   */
  invalidate(routeKey?: RouteKey): void {
    if (routeKey === undefined) this.cache.clear()
    else this.cache.delete(routeKey)
    for (const invalidate of this.watchers) invalidate(routeKey)
  }

  get(routeKey: RouteKey): EndpointPolicy {
    return this.cache.get(routeKey) ?? this.buildPolicy(routeKey)
  }

  /** Whether any endpoint uses TLS passthrough. */
  get hasTlsEndpoints(): boolean {
    return this.options.table.tlsEndpoints.size > 0
  }

  /** Returns the reply of the first filter that rejects the listener for the endpoint. */
  checkListener(routeKey: RouteKey, identity: ListenerIdentity): Verdict {
    let rejection: Verdict
    for (const filter of this.get(routeKey).filters) rejection ??= filter.listener?.(identity)
    return rejection
  }

  private buildPolicy(routeKey: RouteKey): EndpointPolicy {
    const { table, accessRules, balancingRules, isServed } = this.options
    const affinity = balancingRules.getAffinity(routeKey)
    const routes = balancingRules.getRoutes(routeKey)
    const needsListenerSelection =
      affinity !== undefined || routes.length > 0 || table.listeners.has(routeKey)
    const policy = {
      rules: accessRules.get(routeKey),
      filters: this.filterProviders.flatMap((provider) => provider(routeKey) ?? []),
      isTlsPassthrough: table.tlsEndpoints.has(routeKey),
      balancing: needsListenerSelection ? { affinity, routes } : undefined,
    }
    if (!isServed(routeKey)) return policy
    this.cache.set(routeKey, policy)
    return policy
  }
}
