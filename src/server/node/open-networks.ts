import type { RouteKey } from '#core/routing-table/route-key.ts'
import {
  type Calls,
  type CallHandler,
  defineCall,
  createCallHandler,
  parseNoBody,
} from '../cluster/rpc/call.ts'
import { type ExposureState, NodeExposure } from '../ingress/access/node-exposure.ts'
import { displayName } from '../base/tenants/route-key.ts'
import type { EndpointRegistry } from '../base/upstreams/registry.ts'

/** RPC that lists which of a node's endpoints are agent networks. */
const NETWORKS_CALL = defineCall<null, readonly RouteKey[]>({
  name: 'node-networks',
  parse: parseNoBody,
  merge: (results) => [...new Set(results.flat())],
})

export function createNetworksHandler(registry: EndpointRegistry): CallHandler {
  return createCallHandler(NETWORKS_CALL, () =>
    [...registry.upstreams()]
      .filter(([, upstreams]) => upstreams.some(({ canDialTargets }) => canDialTargets === true))
      .map(([routeKey]) => routeKey),
  )
}

/**
 * Returns the agent networks on this node that any client can connect to without a token. Returns
 * undefined if the node's workers do not respond.
 */
export async function findOpenNetworks(
  node: ExposureState & { readonly nodeId: string; readonly calls: Calls },
): Promise<readonly string[] | undefined> {
  const networks = await node.calls.call(node.nodeId, NETWORKS_CALL, null).catch(() => undefined)
  const exposure = new NodeExposure(node)
  return networks
    ?.filter((routeKey) => exposure.describe(routeKey).isOpenToTcpClients)
    .map(displayName)
    .toSorted()
}
