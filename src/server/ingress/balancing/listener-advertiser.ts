import { formatAffinityMode } from '#core/protocol/affinity-mode.ts'
import type { ListenerBalancingOptions } from '#core/protocol/listener-balancing.ts'
import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import {
  hasRoutingOptions,
  formatTraits,
  DEFAULT_TRAITS,
} from '#core/routing-table/listener-traits.ts'
import type { ListenerTraits } from '#core/routing-table/listener-traits.ts'
import { listenerKey } from '#core/routing-table/node.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { EndpointRegistry } from '../../base/upstreams/registry.ts'
import type { LocalUpstream } from '../../base/upstreams/upstream.ts'
import type { BalancingRules, BalancingSettings } from './balancing-rules.ts'
import { selectRoutedLabels } from './label-route.ts'

export interface ListenerAdvertiserOptions {
  readonly registry: EndpointRegistry
  readonly balancingRules: BalancingRules
  readonly table: ClusterTable
  readonly membership: {
    advertise(key: string, value: string): void
    withdraw(key: string): void
  }
}

/**
 * Advertises this node's individual listeners over gossip, for endpoints whose listeners are not
 * interchangeable, for example because of session affinity or weights. For all other endpoints, the
 * listener count is enough.
 */
export class ListenerAdvertiser {
  private readonly options: ListenerAdvertiserOptions
  /** The gossip entries currently advertised for each endpoint's listeners, by gossip key. */
  private readonly advertisedEntries = new Map<RouteKey, ReadonlyMap<string, string>>()
  /** Weight and priority overrides set by operators, by listener id. */
  private readonly overrides = new Map<string, Partial<ListenerBalancingOptions>>()

  constructor(options: ListenerAdvertiserOptions) {
    this.options = options
  }

  /**
   * Updates the advertised listeners of an endpoint. Must be called whenever its local or remote
   * upstreams change.
   */
  update(routeKey: RouteKey): void {
    const { registry, membership } = this.options
    const previousEntries = this.advertisedEntries.get(routeKey) ?? NO_ENTRIES
    const upstreams = registry.getUpstreams(routeKey)
    if (upstreams.length === 0 && previousEntries.size === 0) return
    const currentEntries = this.shouldAdvertise(routeKey, upstreams)
      ? this.buildGossipEntries(routeKey, upstreams)
      : NO_ENTRIES
    // Store the new entries before advertising them, because each gossip change makes the cluster
    // table call `update` again.
    if (currentEntries.size > 0) this.advertisedEntries.set(routeKey, currentEntries)
    else this.advertisedEntries.delete(routeKey)
    for (const [key, value] of currentEntries)
      if (previousEntries.get(key) !== value) membership.advertise(key, value)
    for (const key of previousEntries.keys()) if (!currentEntries.has(key)) membership.withdraw(key)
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
  setOverride(listenerId: string, override: Partial<ListenerBalancingOptions> | undefined): void {
    if (override === undefined) this.overrides.delete(listenerId)
    else this.overrides.set(listenerId, override)
    for (const [routeKey, upstreams] of this.options.registry.upstreams()) {
      if (upstreams.some((upstream) => upstream.listenerId === listenerId)) this.update(routeKey)
    }
  }

  private shouldAdvertise(routeKey: RouteKey, upstreams: readonly LocalUpstream[]): boolean {
    const { balancingRules, table } = this.options
    const affinityMode = balancingRules.getAffinity(routeKey)
    if (affinityMode !== undefined && affinityMode.kind !== 'none') return true
    if (balancingRules.getRoutes(routeKey).length > 0) return true
    return (
      upstreams.some((upstream) => hasRoutingOptions(this.getTraits(upstream))) ||
      table.listeners.hasRemoteRoutingOptions(routeKey, table.localNode.id)
    )
  }

  private buildGossipEntries(
    routeKey: RouteKey,
    upstreams: readonly LocalUpstream[],
  ): ReadonlyMap<string, string> {
    const routes = this.options.balancingRules.getRoutes(routeKey)
    return new Map(
      upstreams.map((upstream) => {
        const labels = selectRoutedLabels(routes, upstream.announcement.labels)
        const traits = formatTraits({ ...this.getTraits(upstream), labels })
        return [listenerKey({ routeKey, listenerId: upstream.listenerId }), traits]
      }),
    )
  }

  private getTraits({ announcement, listenerId, canDialTargets }: LocalUpstream): ListenerTraits {
    const { affinity, weight, priority } = announcement
    const mode = affinity.kind === 'none' ? '' : formatAffinityMode(affinity)
    const isNetwork = canDialTargets === true
    return {
      labels: DEFAULT_TRAITS.labels,
      affinity: mode,
      weight,
      priority,
      isNetwork,
      ...this.overrides.get(listenerId),
    }
  }
}

const NO_ENTRIES: ReadonlyMap<string, string> = new Map()
