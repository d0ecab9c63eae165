import { asRouteKey, type RouteKey } from '../../../cluster/route-key.ts'
import { type CallHandler, createCallHandler, defineCall, parseTextBody } from '../../rpc/call.ts'
import { gather, reachableIds } from '../../rpc/gather.ts'
import { Tunnel } from '../../tunnels/tunnel.ts'
import type { NodeServices } from '../feature.ts'

interface TunnelAge {
  readonly listenerId: string
  /** A duration, so that clock skew between nodes does not matter. */
  readonly ageMs: number
}

/** RPC that lists a node's tunnels for a route key. Older nodes reject it, and are left out. */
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
      .map(({ listenerId, openedAtMs }) => ({ listenerId, ageMs: performance.now() - openedAtMs })),
  )
}

/** Whether the endpoint's oldest tunnel in the cluster belongs to a different listener. */
export async function isListenerReplaced(
  { table, calls }: NodeServices,
  routeKey: RouteKey,
  listenerId: string,
): Promise<boolean> {
  if (table.countUpstreams(routeKey) === 0) return false
  const { results } = await gather(calls, reachableIds(table), TUNNEL_AGES_CALL, routeKey)
  const [oldest] = results.flat().toSorted((a, b) => b.ageMs - a.ageMs)
  return oldest !== undefined && oldest.listenerId !== listenerId
}
