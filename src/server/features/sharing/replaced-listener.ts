import { asRouteKey, type RouteKey } from '#core/routing-table/route-key.ts'
import {
  type CallHandler,
  createCallHandler,
  defineCall,
  parseTextBody,
} from '../../cluster/rpc/call.ts'
import { gather, reachableIds } from '../../cluster/rpc/gather.ts'
import { Tunnel } from '../../tunnels/tunnel.ts'
import type { NodeServices } from '../feature.ts'

interface TunnelAge {
  readonly listenerId: string
  /** A duration, so that clock skew between nodes does not matter. */
  readonly ageMs: number
  readonly claimedAtMs?: number | undefined
}

/** RPC that lists a node's tunnels for a route key. */
const TUNNEL_AGES_CALL = defineCall<string, readonly TunnelAge[]>({
  name: 'sharing.tunnel-ages',
  parse: parseTextBody,
  merge: (results) => results.flat(),
})

export function createTunnelAgesHandler({ registry }: NodeServices): CallHandler {
  return createCallHandler(TUNNEL_AGES_CALL, (routeKey) =>
    registry
      .getUpstreams(asRouteKey(routeKey))
      .filter((upstream) => upstream instanceof Tunnel)
      .map(({ listenerId, openedAtMs, announcement }) => ({
        listenerId,
        claimedAtMs: announcement.claimedAtMs,
        ageMs: performance.now() - openedAtMs,
      })),
  )
}

/**
 * Whether a tunnel in the cluster has a later claim than `claimed`, or the oldest tunnel has no
 * claim and does not belong to `listener`. Undefined if the query has neither parameter.
 */
export async function isListenerReplaced(
  { table, calls }: NodeServices,
  routeKey: RouteKey,
  query: URLSearchParams,
): Promise<boolean | undefined> {
  const listenerId = query.get('listener')
  const claimed = query.get('claimed')
  if (listenerId === null && claimed === null) return undefined
  if (table.countUpstreams(routeKey) === 0) return false
  const { results } = await gather(calls, reachableIds(table), TUNNEL_AGES_CALL, routeKey)
  const tunnels = results.flat()
  if (tunnels.some(({ claimedAtMs = 0 }) => claimedAtMs > Number(claimed))) return true
  const [oldest] = tunnels.toSorted((a, b) => b.ageMs - a.ageMs)
  if (listenerId === null || oldest === undefined) return false
  return oldest.claimedAtMs === undefined && oldest.listenerId !== listenerId
}
