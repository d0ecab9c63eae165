import { formatAffinityMode } from '../../protocol/affinity-mode.ts'
import type { ClusterTable } from '../../cluster/cluster-table.ts'
import { sharesOf } from '../../cluster/listener-choice.ts'
import type { ListenerTarget } from '../../cluster/listener-table.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import type { EndpointRegistry } from '../upstreams/registry.ts'
import type { LocalUpstream } from '../upstreams/upstream.ts'
import type { BalancingRules } from './balancing-rules.ts'
import { listenersFor } from './label-route.ts'
import { affinityModeOf } from './listener-choices.ts'

export interface UpstreamSharesOptions {
  readonly registry: Pick<EndpointRegistry, 'upstreamsOf'>
  readonly balancingRules: BalancingRules
  readonly table: ClusterTable
}

/** A local upstream and the fraction of its endpoint's requests that it receives. */
export interface UpstreamShare {
  readonly upstream: LocalUpstream
  /**
   * The fraction (0 to 1) of this node's client requests that go to the upstream. Assumes that all
   * upstreams are healthy, and excludes requests with a session or a matching `proxy.routes` entry.
   */
  readonly share: number
}

/**
 * Returns an endpoint's affinity mode, in config syntax, and the traffic share of each local
 * upstream.
 */
export function upstreamShares(
  { registry, balancingRules, table }: UpstreamSharesOptions,
  routeKey: RouteKey,
): { readonly affinity: string; readonly upstreams: readonly UpstreamShare[] } {
  const listeners = table.listeners.of(routeKey)
  const mode = affinityModeOf(balancingRules.affinityOf(routeKey), listeners)
  const members = registry.upstreamsOf(routeKey)
  const affinity = formatAffinityMode(mode)
  const equal = members.map((upstream) => ({ upstream, share: 1 / members.length }))
  if (listeners === undefined) return { affinity, upstreams: equal }
  const hasKey = mode.kind === 'client' || mode.kind === 'header'
  const isOpen = listenersFor(balancingRules.routesOf(routeKey), [])
  const isLocal = ({ nodes }: ListenerTarget): boolean => nodes.includes(table.localNode)
  const meant = preferred(listeners.targets, isOpen)
  const targets = listeners.isUniform && !hasKey ? preferred(meant, isLocal) : meant
  const shares = new Map(sharesOf(targets).map((share, i) => [targets[i]?.id, share]))
  const upstreams = members.map((upstream) => {
    const siblings = members.filter(({ listenerId }) => listenerId === upstream.listenerId)
    return { upstream, share: (shares.get(upstream.listenerId) ?? 0) / siblings.length }
  })
  return { affinity, upstreams }
}

/** Returns the targets that match `isPreferred`, or all targets if none do. */
function preferred(
  targets: readonly ListenerTarget[],
  isPreferred: (target: ListenerTarget) => boolean,
): readonly ListenerTarget[] {
  const found = targets.filter(isPreferred)
  return found.length === 0 ? targets : found
}
