import { QUESTION_SERVICES_MAX } from '../../../protocol/network-header.ts'
import { plainReason } from '../../../protocol/service-failure.ts'
import { asRouteKey, type RouteKey } from '../../../cluster/route-key.ts'
import { defineCall, handler, type CallHandler } from '../../rpc/call.ts'
import { gather } from '../../rpc/gather.ts'
import { askNetwork } from '../../upstreams/ask-network.ts'
import type { LocalUpstream } from '../../upstreams/upstream.ts'
import type { NodeServices } from '../feature.ts'
import type { ServiceEntry, ServiceUpstreams } from './service-upstreams.ts'

/** One agent's probe result for one service. `cause` is '' if the agent can reach the target. */
type Finding = readonly [routeKey: RouteKey, cause: string]

export interface ServiceState {
  readonly state: 'online' | 'offline'
  readonly cause?: string | undefined
}

const FINDINGS_CALL = defineCall<readonly RouteKey[], readonly Finding[]>({
  name: 'service-findings',
  parse: (body) => (Array.isArray(body) ? body.map((key) => asRouteKey(String(key))) : undefined),
  merge: (results) => results.flat(),
})

const TOO_OLD = "the network's agent is too old to support https or Host rewriting: upgrade it"

/**
 * Checks whether services can reach their targets. Agents are queried on demand, so no target is
 * probed unless someone asks.
 *
 *     listServices ─▶ each node with a tunnel for the network ─▶ each of its agents ─▶ target
 */
export class ServiceStates {
  readonly handler: CallHandler = handler(FINDINGS_CALL, async (keys) => this.findHere(keys))
  private readonly node: Pick<NodeServices, 'calls' | 'table' | 'registry'>
  private readonly upstreams: ServiceUpstreams

  constructor(node: ServiceStates['node'], upstreams: ServiceUpstreams) {
    this.node = node
    this.upstreams = upstreams
  }

  /** Probes the given services, and returns a function that looks up the state of each. */
  async of(routeKeys: readonly RouteKey[]): Promise<(routeKey: RouteKey) => ServiceState> {
    const { table, calls } = this.node
    const ownersOf = (key: RouteKey) => table.servedBy(table.networkOf.get(key) ?? key)
    const nodeIds = routeKeys
      .flatMap(ownersOf)
      .filter(({ features }) => features.has('services'))
      .map(({ id }) => id)
    const { results } = await gather(calls, [...new Set(nodeIds)], FINDINGS_CALL, routeKeys)
    const found = new Map<RouteKey, string[]>()
    for (const [key, cause] of results.flat()) found.set(key, [...(found.get(key) ?? []), cause])
    return (routeKey) => {
      const causes = found.get(routeKey) ?? []
      const cause = causes.find((one) => one !== '')
      // An older node cannot probe, so having an upstream there counts as reachable.
      const owners = table.servedBy(routeKey)
      const isReached =
        causes.includes('') || owners.some(({ features }) => !features.has('services'))
      if (isReached && owners.length > 0) return { state: 'online', cause }
      const otherwise = owners.length > 0 ? 'does not respond' : 'is not connected'
      return { state: 'offline', cause: cause ?? `the agent of the network ${otherwise}` }
    }
  }

  private async findHere(routeKeys: readonly RouteKey[]): Promise<readonly Finding[]> {
    const byTunnel = new Map<LocalUpstream, ServiceEntry[]>()
    for (const entry of routeKeys.flatMap((key) => this.upstreams.entryOf(key) ?? [])) {
      for (const tunnel of this.node.registry.upstreamsOf(entry.network)) {
        if (tunnel.dialsTargets !== true) continue
        const entries = byTunnel.get(tunnel) ?? []
        entries.push(entry)
        byTunnel.set(tunnel, entries)
      }
    }
    const asked: Promise<readonly Finding[]>[] = []
    for (const [tunnel, entries] of byTunnel) {
      while (entries.length > 0) asked.push(ask(tunnel, entries.splice(0, QUESTION_SERVICES_MAX)))
    }
    return (await Promise.all(asked)).flat()
  }
}

async function ask(
  tunnel: LocalUpstream,
  entries: readonly ServiceEntry[],
): Promise<readonly Finding[]> {
  if (!tunnel.agent.features.has('network-services')) {
    return entries.map(({ routeKey, needsHttp }) => [routeKey, needsHttp ? TOO_OLD : ''])
  }
  const services = entries.map(({ definition }) => definition)
  const answer = await askNetwork(tunnel, { wantsList: false, services })
  return entries.flatMap(({ routeKey }, i): Finding[] => {
    const cause = answer?.causes[i]
    return cause === undefined ? [] : [[routeKey, plainReason(cause)]]
  })
}
