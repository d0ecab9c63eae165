import type { ClusterNode } from '../../cluster/node.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import type { UpstreamDetail } from '../admin/status-source.ts'
import type { EndpointRegistry } from '../upstreams/registry.ts'
import { upstreamShares, type UpstreamSharesOptions } from '../balancing/upstream-shares.ts'
import { shownName } from '../tenants/route-key.ts'

/** How many upstreams each endpoint of a node has, for the status API. */
export function endpointCounts({ endpoints }: ClusterNode): ReadonlyMap<string, number> {
  return new Map(shown(endpoints))
}

/** Endpoints with their upstreams. */
export type UpstreamEntries = readonly (readonly [string, readonly UpstreamDetail[]])[]

/** Each upstream of each endpoint, with its part of the requests. */
export function upstreamDetails(
  options: UpstreamSharesOptions & { readonly registry: EndpointRegistry },
): UpstreamEntries {
  return Array.from(options.registry.counts(), ([routeKey]) => {
    const { affinity, upstreams } = upstreamShares(options, routeKey)
    const details = upstreams.map(({ upstream, share }) => ({
      remote_addr: upstream.remoteAddress,
      affinity,
      share: Math.round(share * 1_000) / 1_000,
    }))
    return [shownName(routeKey), details]
  })
}

/**
 * Entries by endpoint. Each worker of a node has its own, with the parts of the requests that its
 * clients send; the node has their average.
 */
export function mergedDetails(
  entries: UpstreamEntries,
): ReadonlyMap<string, readonly UpstreamDetail[]> {
  const merged = new Map<string, readonly UpstreamDetail[]>()
  for (const [name, details] of entries) merged.set(name, [...(merged.get(name) ?? []), ...details])
  for (const [name, details] of merged) {
    const total = details.reduce((sum, { share }) => sum + share, 0)
    if (total <= 1.01) continue
    merged.set(
      name,
      details.map(({ remote_addr, affinity, share }) => {
        return { remote_addr, affinity, share: Math.round((share / total) * 1_000) / 1_000 }
      }),
    )
  }
  return merged
}

/** Entries with the names of endpoints as people read them. */
function* shown<Value>(
  byEndpoint: Iterable<readonly [RouteKey, Value]>,
): Generator<readonly [string, Value]> {
  for (const [routeKey, value] of byEndpoint) yield [shownName(routeKey), value]
}
