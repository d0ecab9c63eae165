import { formatAffinityMode } from '#core/protocol/affinity-mode.ts'
import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { computeTrafficFractions } from '#core/routing-table/listener-choice.ts'
import type { ListenerTarget } from '#core/routing-table/listener-table.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { EndpointRegistry } from '../../base/upstreams/registry.ts'
import type { LocalUpstream } from '../../base/upstreams/upstream.ts'
import type { BalancingRules } from './balancing-rules.ts'
import { buildListenerFilter } from './label-route.ts'
import { resolveAffinityMode } from './listener-selectors.ts'

export interface UpstreamSharesOptions {
  readonly registry: Pick<EndpointRegistry, 'getUpstreams'>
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
export function computeUpstreamShares(
  { registry, balancingRules, table }: UpstreamSharesOptions,
  routeKey: RouteKey,
): { readonly affinity: string; readonly upstreams: readonly UpstreamShare[] } {
  const listeners = table.listeners.get(routeKey)
  const mode = resolveAffinityMode(balancingRules.getAffinity(routeKey), listeners)
  const localUpstreams = registry.getUpstreams(routeKey)
  const affinity = formatAffinityMode(mode)
  const equalShares = localUpstreams.map((upstream) => ({
    upstream,
    share: 1 / localUpstreams.length,
  }))
  if (listeners === undefined) return { affinity, upstreams: equalShares }
  const hasKey = mode.kind === 'client' || mode.kind === 'header'
  const servesDefaultTraffic = buildListenerFilter(balancingRules.getRoutes(routeKey), [])
  const isLocal = ({ nodes }: ListenerTarget): boolean => nodes.includes(table.localNode)
  const candidates = filterPreferred(listeners.targets, servesDefaultTraffic)
  const targets = listeners.isUniform && !hasKey ? filterPreferred(candidates, isLocal) : candidates
  const shares = new Map(
    computeTrafficFractions(targets).map((share, i) => [targets[i]?.id, share]),
  )
  const upstreams = localUpstreams.map((upstream) => {
    const sameListenerUpstreams = localUpstreams.filter(
      ({ listenerId }) => listenerId === upstream.listenerId,
    )
    return {
      upstream,
      share: (shares.get(upstream.listenerId) ?? 0) / sameListenerUpstreams.length,
    }
  })
  return { affinity, upstreams }
}

/** Returns the targets that match `isPreferred`, or all targets if none do. */
function filterPreferred(
  targets: readonly ListenerTarget[],
  isPreferred: (target: ListenerTarget) => boolean,
): readonly ListenerTarget[] {
  const matches = targets.filter(isPreferred)
  return matches.length === 0 ? targets : matches
}
