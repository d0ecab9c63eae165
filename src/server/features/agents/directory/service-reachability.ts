import { defineCall } from '../../../cluster/rpc/call.ts'
import { splitRouteKey } from '../../../base/tenants/route-key.ts'
import type { Tunnel } from '../../../tunnels/tunnel.ts'

/** Whether the latest request on one tunnel reached the service. Sent between nodes. */
export interface ReachabilityReport {
  readonly agentId: string
  readonly endpointId: string
  readonly listenerId: string
  readonly requestedAtMs: number
  readonly isUnreachable: boolean
}

const REPORTS_PER_AGENT_MAX = 20

/** RPC that fetches the reports of the given agents. */
export const REACHABILITY_CALL = defineCall<readonly unknown[], readonly ReachabilityReport[]>({
  name: 'agents.reachability',
  parse: (ids) => (Array.isArray(ids) ? ids : undefined),
  merge: (results) => results.flat(),
})

/** Reports on an agent's local tunnels: failing ones first, then the most recently used. */
export function reportReachability(
  agentId: string,
  tunnels: Iterable<Tunnel>,
): ReachabilityReport[] {
  return Array.from(tunnels, (tunnel) => ({
    agentId,
    endpointId: splitRouteKey(tunnel.routeKey).endpointId,
    listenerId: tunnel.listenerId,
    requestedAtMs: tunnel.stats().lastRequestAtMs ?? 0,
    isUnreachable: tunnel.isServiceUnreachable,
  }))
    .filter(({ requestedAtMs }) => requestedAtMs > 0)
    .sort(
      (a, b) =>
        Number(b.isUnreachable) - Number(a.isUnreachable) || b.requestedAtMs - a.requestedAtMs,
    )
    .slice(0, REPORTS_PER_AGENT_MAX)
}

/**
 * Maps each agent to the endpoints whose service it cannot reach. Of a listener's tunnels, the one
 * with the latest request decides, because an idle tunnel does not notice a recovery.
 */
export function findUnreachableEndpoints(
  reports: readonly ReachabilityReport[],
): Map<string, Set<string>> {
  const latestReports = new Map(
    reports
      .toSorted((a, b) => a.requestedAtMs - b.requestedAtMs)
      .map((report) => [
        JSON.stringify([report.agentId, report.endpointId, report.listenerId]),
        report,
      ]),
  )
  const endpointsByAgent = new Map<string, Set<string>>()
  for (const { agentId, endpointId, isUnreachable } of latestReports.values()) {
    if (!isUnreachable) continue
    endpointsByAgent.set(
      agentId,
      (endpointsByAgent.get(agentId) ?? new Set<string>()).add(endpointId),
    )
  }
  return endpointsByAgent
}
