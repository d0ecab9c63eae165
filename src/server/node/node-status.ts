import type { ClusterNode } from '#core/routing-table/node.ts'
import { VERSION } from '#std/version.ts'
import type { NodeReport, NodeView, UpstreamDetail } from '../admin/status-source.ts'
import {
  type UpstreamSharesOptions,
  computeUpstreamShares,
} from '../ingress/balancing/upstream-shares.ts'
import {
  defineCall,
  parseNoBody,
  type CallHandler,
  createCallHandler,
  type Calls,
} from '../cluster/rpc/call.ts'
import type { ServerConfig } from '../settings.ts'
import { displayName } from '../base/tenants/route-key.ts'
import type { EndpointRegistry } from '../base/upstreams/registry.ts'
import type { RoutingServices } from './routing.ts'
import {
  type PortSettings,
  hostWarnings,
  identityWarnings,
  openPortWarnings,
  findPlaintextTokenPorts,
  ruleWarnings,
  sharingWarnings,
} from './port-exposure.ts'
import { findHttpOnlyOverrides } from '../ingress/access/rules/rule-warnings.ts'
import { getSameSiteWarning } from '../ingress/hosts/share-domain-checks.ts'
import { isShare } from '../ingress/hosts/share-domain.ts'

/** Returns this node's version, clock and security settings. */
export function buildNodeReport(
  settings: PortSettings & ServerConfig,
  { authentication, tls, tenants, table, shareDomain, accessRules, forwarding }: RoutingServices,
): Omit<NodeReport, 'open_networks' | 'problems' | 'advisories'> {
  return {
    version: VERSION,
    time: new Date().toISOString(),
    open_ports: Array.from(openPortWarnings(settings), ({ port, text }) => ({ port, text })),
    plain_token_ports: findPlaintextTokenPorts(settings),
    rule_warnings: [
      ...ruleWarnings(settings, tenants.all()),
      ...sharingWarnings(settings),
      ...findHttpOnlyOverrides(accessRules.explicitRules),
    ],
    identity_warnings: [...identityWarnings(settings, forwarding)],
    host_warnings: hostWarnings(forwarding),
    sharing: {
      enabled: settings.sharing.enabled,
      http_only: settings.sharing.httpOnly,
      has_shares: [...table.localNode.endpoints.keys()].some(isShare),
      domain: shareDomain.name,
      warning: getSameSiteWarning(settings),
    },
    hmac_keys: authentication.hmacKeyLengths(),
    certificates: tls.listFiles().map(({ port, file, validity }) => ({
      port,
      file,
      expires: new Date(validity.expiresMs).toISOString(),
    })),
    durable: settings.stateDir !== '' || settings.stateUrl.isSet,
  }
}

/**
 * RPC that fetches a node's status report and peer list. Used when the node's admin port is bound
 * to loopback. Requires the cluster secret, because the report reveals security weaknesses.
 */
export const NODE_VIEW_CALL = defineCall<null, NodeView>({
  name: 'node-view',
  parse: parseNoBody,
  needsSecret: true,
  merge: 'primary',
})

/** Returns the number of upstreams for each of a node's endpoints. */
export function getEndpointCounts({ endpoints }: ClusterNode): ReadonlyMap<string, number> {
  return new Map(Array.from(endpoints, ([routeKey, count]) => [displayName(routeKey), count]))
}

/** RPC that lists a node's endpoints and their upstreams. */
const UPSTREAMS_CALL = defineCall<null, readonly (readonly [string, readonly UpstreamDetail[]])[]>({
  name: 'node-upstreams',
  parse: parseNoBody,
  merge: (results) => results.flat(),
})

export function createUpstreamsHandler(
  options: UpstreamSharesOptions & { readonly registry: EndpointRegistry },
): CallHandler {
  return createCallHandler(UPSTREAMS_CALL, () =>
    Array.from(options.registry.counts(), ([routeKey]) => {
      const { affinity, upstreams } = computeUpstreamShares(options, routeKey)
      const details = upstreams.map(({ upstream, share: trafficShare }) => ({
        remote_addr: upstream.remoteAddress,
        affinity,
        share: Math.round(trafficShare * 1_000) / 1_000,
      }))
      return [displayName(routeKey), details] as const
    }),
  )
}

/**
 * Returns the upstreams of each endpoint, with the fraction of requests that each receives. Each
 * worker computes fractions for its own clients, and the results are averaged across workers.
 */
export async function fetchUpstreamDetails(
  calls: Calls,
  nodeId: string,
): Promise<ReadonlyMap<string, readonly UpstreamDetail[]>> {
  const entries = await calls.call(nodeId, UPSTREAMS_CALL, null)
  const detailsByEndpoint = new Map<string, readonly UpstreamDetail[]>()
  for (const [name, details] of entries)
    detailsByEndpoint.set(name, [...(detailsByEndpoint.get(name) ?? []), ...details])
  for (const [name, details] of detailsByEndpoint) {
    const total = details.reduce((sum, { share: trafficShare }) => sum + trafficShare, 0)
    if (total <= 1.01) continue
    detailsByEndpoint.set(
      name,
      details.map(({ remote_addr, affinity, share: trafficShare }) => {
        return { remote_addr, affinity, share: Math.round((trafficShare / total) * 1_000) / 1_000 }
      }),
    )
  }
  return detailsByEndpoint
}
