import type { TcpPort } from '../../ingress/access/tcp-port.ts'
import type { NodeServices } from '../feature.ts'

/** Tells the operator when strict mode keeps a TCP port from reaching an HTTP listener. */

const REFUSAL =
  'proxy.forwarded is strict, which refuses raw TCP connections to it; use "piko agent tcp", or ' +
  'set proxy.forwarded: replace'

/** Returns why the port refuses its clients, if this process has only HTTP listeners for it. */
export function findStrictModeRefusal(node: NodeServices, port: TcpPort): string | undefined {
  if (node.forwarding.forwarded !== 'strict') return undefined
  const upstreams = node.registry.getUpstreams(
    node.tenants.toRouteKey(port.tenantId, port.endpointId),
  )
  const isHttp = upstreams.length > 0 && upstreams.every(({ servesHttp }) => servesHttp === true)
  return isHttp ? `the endpoint has an HTTP listener, and ${REFUSAL}` : undefined
}

/** Gossip tells only whether another process's listeners may serve HTTP, so this is a warning. */
export function findStrictModeWarning(node: NodeServices, port: TcpPort): string | undefined {
  const { forwarding, registry, table, tenants } = node
  const routeKey = tenants.toRouteKey(port.tenantId, port.endpointId)
  if (forwarding.forwarded !== 'strict' || registry.getUpstreams(routeKey).length > 0)
    return undefined
  const mayBeHttp = table.getServingNodes(routeKey).length > 0 && table.mayServeHttp(routeKey)
  return mayBeHttp
    ? `if the endpoint has an HTTP listener, the port cannot work: ${REFUSAL}`
    : undefined
}
