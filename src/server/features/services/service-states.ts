import { QUERY_SERVICES_MAX } from '#core/protocol/network-header.ts'
import { sanitizeReason } from '#core/protocol/service-failure.ts'
import { asRouteKey, type RouteKey } from '#core/routing-table/route-key.ts'
import { defineCall, createCallHandler, type CallHandler } from '../../cluster/rpc/call.ts'
import { gather } from '../../cluster/rpc/gather.ts'
import { queryNetwork } from '../../base/upstreams/ask-network.ts'
import type { LocalUpstream } from '../../base/upstreams/upstream.ts'
import type { NodeServices } from '../feature.ts'
import type { ServiceEntry, ServiceUpstreams } from './service-upstreams.ts'

/** One agent's probe result for one service. `cause` is '' if the agent can reach the target. */
type ProbeResult = readonly [routeKey: RouteKey, cause: string]

export interface ServiceState {
  readonly state: 'online' | 'offline'
  readonly cause?: string | undefined
}

const PROBE_CALL = defineCall<readonly RouteKey[], readonly ProbeResult[]>({
  name: 'service-findings',
  parse: (body) => (Array.isArray(body) ? body.map((key) => asRouteKey(String(key))) : undefined),
  merge: (results) => results.flat(),
})

const AGENT_TOO_OLD_MESSAGE =
  'the network agent is too old to support https or Host rewriting; upgrade the agent'

/**
 * Checks whether network services can reach their targets. Agents are queried on demand; there is
 * no background health check.
 *
 *     listServices ─▶ each node with a tunnel for the network ─▶ each of its agents ─▶ target
 */
export class ServiceStates {
  readonly handler: CallHandler = createCallHandler(PROBE_CALL, async (keys) =>
    this.probeLocal(keys),
  )
  private readonly node: Pick<NodeServices, 'calls' | 'table' | 'registry'>
  private readonly upstreams: ServiceUpstreams

  constructor(node: ServiceStates['node'], upstreams: ServiceUpstreams) {
    this.node = node
    this.upstreams = upstreams
  }

  /** Probes the given services, and returns a function that looks up the state of each. */
  async probe(routeKeys: readonly RouteKey[]): Promise<(routeKey: RouteKey) => ServiceState> {
    const { table, calls } = this.node
    const getServingNodes = (key: RouteKey) =>
      table.getServingNodes(table.networkByService.get(key) ?? key)
    const nodeIds = routeKeys.flatMap(getServingNodes).map(({ id }) => id)
    const { results } = await gather(calls, [...new Set(nodeIds)], PROBE_CALL, routeKeys)
    const causesByKey = new Map<RouteKey, string[]>()
    for (const [key, cause] of results.flat())
      causesByKey.set(key, [...(causesByKey.get(key) ?? []), cause])
    return (routeKey) => {
      const causes = causesByKey.get(routeKey) ?? []
      const cause = causes.find((text) => text !== '')
      const servingNodes = table.getServingNodes(routeKey)
      if (causes.includes('') && servingNodes.length > 0) return { state: 'online', cause }
      return { state: 'offline', cause: cause ?? this.explainSilence(routeKey) }
    }
  }

  /** Says why no agent has reported on a service. */
  private explainSilence(routeKey: RouteKey): string {
    const { table } = this.node
    if (table.getServingNodes(routeKey).length > 0) return 'the network agent is not responding'
    const network = table.networkByService.get(routeKey) ?? routeKey
    return table.getServingNodes(network).length > 0 &&
      table.listeners.get(network)?.isNetwork !== true
      ? 'the agent of its network does not run "piko agent network"'
      : 'the network agent is not connected'
  }

  private async probeLocal(routeKeys: readonly RouteKey[]): Promise<readonly ProbeResult[]> {
    const entriesByTunnel = new Map<LocalUpstream, ServiceEntry[]>()
    for (const entry of routeKeys.flatMap((key) => this.upstreams.getEntry(key) ?? [])) {
      for (const tunnel of this.node.registry.getUpstreams(entry.network)) {
        if (tunnel.canDialTargets !== true) continue
        const entries = entriesByTunnel.get(tunnel) ?? []
        entries.push(entry)
        entriesByTunnel.set(tunnel, entries)
      }
    }
    const probes: Promise<readonly ProbeResult[]>[] = []
    for (const [tunnel, entries] of entriesByTunnel) {
      while (entries.length > 0)
        probes.push(probeThroughTunnel(tunnel, entries.splice(0, QUERY_SERVICES_MAX)))
    }
    return (await Promise.all(probes)).flat()
  }
}

async function probeThroughTunnel(
  tunnel: LocalUpstream,
  entries: readonly ServiceEntry[],
): Promise<readonly ProbeResult[]> {
  if (!tunnel.announcement.features.has('network-services')) {
    return entries.map(({ routeKey, needsHttp }) => [
      routeKey,
      needsHttp ? AGENT_TOO_OLD_MESSAGE : '',
    ])
  }
  const services = entries.map(({ definition }) => definition)
  const probeResponse = await queryNetwork(tunnel, { wantsList: false, services })
  return entries.flatMap(({ routeKey }, i): ProbeResult[] => {
    const cause = probeResponse?.causes[i]
    return cause === undefined ? [] : [[routeKey, sanitizeReason(cause)]]
  })
}
