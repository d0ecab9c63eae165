import { formatAffinityMode } from '../../protocol/affinity-mode.ts'
import type { ListenerShare } from '../../protocol/listener-share.ts'
import type { ClusterTable } from '../../cluster/cluster-table.ts'
import { asksForMore, formatTraits, PLAIN_TRAITS } from '../../cluster/listener-traits.ts'
import type { ListenerTraits } from '../../cluster/listener-traits.ts'
import { listenerKey } from '../../cluster/node.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import type { EndpointRegistry } from '../upstreams/registry.ts'
import type { LocalUpstream } from '../upstreams/upstream.ts'
import type { BalancingRules, BalancingSettings } from './balancing-rules.ts'
import { routedLabels } from './label-route.ts'

export interface ListenerNoticesOptions {
  readonly registry: EndpointRegistry
  readonly balancingRules: BalancingRules
  readonly table: ClusterTable
  readonly membership: {
    advertise(key: string, value: string): void
    withdraw(key: string): void
  }
}

/**
 * Advertises this node's individual listeners over gossip, for endpoints where it matters which
 * listener is selected. For all other endpoints, the listener count is enough.
 */
export class ListenerNotices {
  private readonly options: ListenerNoticesOptions
  /** The traits currently advertised for each endpoint's listeners, by gossip key. */
  private readonly told = new Map<RouteKey, ReadonlyMap<string, string>>()
  /** Weight and priority overrides set by operators, by listener id. */
  private readonly shares = new Map<string, Partial<ListenerShare>>()

  constructor(options: ListenerNoticesOptions) {
    this.options = options
  }

  /** Call when the endpoint's upstreams change, on this node or another. */
  update(routeKey: RouteKey): void {
    const { registry, membership } = this.options
    const before = this.told.get(routeKey) ?? NOTHING
    const upstreams = registry.upstreamsOf(routeKey)
    if (upstreams.length === 0 && before.size === 0) return
    const now = this.isNeeded(routeKey, upstreams) ? this.noticesOf(routeKey, upstreams) : NOTHING
    // Record this first, because the table reports each change by calling `update` again.
    if (now.size > 0) this.told.set(routeKey, now)
    else this.told.delete(routeKey)
    for (const [key, value] of now) if (before.get(key) !== value) membership.advertise(key, value)
    for (const key of before.keys()) if (!now.has(key)) membership.withdraw(key)
  }

  /** Applies reloaded balancing rules. */
  configure(settings: BalancingSettings): void {
    this.options.balancingRules.configure(settings)
    for (const [routeKey] of this.options.registry.counts()) this.update(routeKey)
  }

  /**
   * Overrides a listener's weight and priority. Undefined restores the values that the listener
   * requested.
   */
  setShare(listenerId: string, share: Partial<ListenerShare> | undefined): void {
    if (share === undefined) this.shares.delete(listenerId)
    else this.shares.set(listenerId, share)
    for (const [routeKey, upstreams] of this.options.registry.upstreams()) {
      if (upstreams.some((upstream) => upstream.listenerId === listenerId)) this.update(routeKey)
    }
  }

  private isNeeded(routeKey: RouteKey, upstreams: readonly LocalUpstream[]): boolean {
    const { balancingRules, table } = this.options
    const rule = balancingRules.affinityOf(routeKey)
    if (rule !== undefined && rule.kind !== 'none') return true
    if (balancingRules.routesOf(routeKey).length > 0) return true
    return (
      upstreams.some((upstream) => asksForMore(this.traitsOf(upstream))) ||
      table.listeners.othersAskForMore(routeKey, table.localNode.id)
    )
  }

  private noticesOf(
    routeKey: RouteKey,
    upstreams: readonly LocalUpstream[],
  ): ReadonlyMap<string, string> {
    const routes = this.options.balancingRules.routesOf(routeKey)
    return new Map(
      upstreams.map((upstream) => {
        const labels = routedLabels(routes, upstream.agent.labels)
        const traits = formatTraits({ ...this.traitsOf(upstream), labels })
        return [listenerKey({ routeKey, listenerId: upstream.listenerId }), traits]
      }),
    )
  }

  private traitsOf({ agent, listenerId, dialsTargets }: LocalUpstream): ListenerTraits {
    const { affinity, weight, priority } = agent
    const mode = affinity.kind === 'none' ? '' : formatAffinityMode(affinity)
    const isNetwork = dialsTargets === true
    return {
      ...PLAIN_TRAITS,
      affinity: mode,
      weight,
      priority,
      isNetwork,
      ...this.shares.get(listenerId),
    }
  }
}

const NOTHING: ReadonlyMap<string, string> = new Map()
