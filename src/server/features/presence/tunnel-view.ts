import { UNANNOUNCED } from '../../../announcement/agent-announcement.ts'
import type { ClusterTable } from '../../../cluster/cluster-table.ts'
import type { RouteKey } from '../../../cluster/route-key.ts'
import type { ApiError } from '../../admin/api/operation.ts'
import type {
  DisconnectedDocument,
  TunnelDocument,
  TunnelSearch,
  TunnelsDocument,
} from './tunnel-operations.ts'
import { splitRouteKey } from '../../tenants/route-key.ts'
import type { TunnelSet } from '../../tunnels/tunnel-set.ts'
import type { Tunnel } from '../../tunnels/tunnel.ts'
import { ask, gather, reachableIds, type Gathered, type PresenceCalls } from '../../calls/gather.ts'
import { pageOf, type SortKey } from '../../calls/page.ts'

const SEARCH_CALL = 'tunnels'
const ENDPOINT_CALL = 'endpoint-tunnels'
const GET_CALL = 'tunnel'
const DISCONNECT_CALL = 'disconnect-tunnel'

/** Between the id of the node and that of the tunnel on it. */
const SEPARATOR = '.'

export interface TunnelViewOptions {
  readonly table: ClusterTable
  readonly calls: PresenceCalls
  /** The tunnels of this node. */
  readonly tunnels: Pick<TunnelSet, 'all' | 'redial'>
}

/** What a node found among its own tunnels. */
interface LocalSearch {
  readonly tunnels: readonly TunnelDocument[]
  readonly total: number
}

/**
 * The tunnels of all nodes. Each node knows its own; the others ask it, so that nothing about
 * tunnels has to be gossiped.
 */
export class TunnelView {
  private readonly options: TunnelViewOptions

  constructor(options: TunnelViewOptions) {
    this.options = options
    const { calls } = options
    calls.handle(SEARCH_CALL, (body) => this.searchHere(body as TunnelSearch))
    calls.handle(ENDPOINT_CALL, (body) => this.endpointHere(body as RouteKey))
    calls.handle(GET_CALL, (body) => this.documentHere(body as string))
    calls.handle(DISCONNECT_CALL, (body) => this.disconnectHere(body as string), {
      needsSecret: true,
    })
  }

  async search(search: TunnelSearch): Promise<TunnelsDocument> {
    const { table, calls } = this.options
    const nodeIds = reachableIds(table).filter(
      (id) => search.node === undefined || id === search.node,
    )
    const found = await gather<LocalSearch>(calls, nodeIds, { name: SEARCH_CALL, body: search })
    const page = pageOf(
      found.results.flatMap(({ tunnels }) => tunnels),
      { ...search, keyOf: ({ endpoint_id: endpointId, id }) => sortKey(endpointId, id) },
    )
    return {
      tunnels: page.items,
      total: found.results.reduce((sum, { total }) => sum + total, 0),
      next: page.next,
      missing_nodes: found.missing,
    }
  }

  /** The tunnels of an endpoint, from the nodes that have one. */
  async ofEndpoint(
    routeKey: RouteKey,
    nodeIds: readonly string[],
  ): Promise<Gathered<TunnelDocument>> {
    const { results, missing } = await gather<readonly TunnelDocument[]>(
      this.options.calls,
      nodeIds,
      { name: ENDPOINT_CALL, body: routeKey },
    )
    return { results: results.flat(), missing }
  }

  async get(id: string): Promise<TunnelDocument | ApiError | undefined> {
    return this.ask(id, GET_CALL)
  }

  async disconnect(id: string): Promise<DisconnectedDocument | ApiError | undefined> {
    return this.ask(id, DISCONNECT_CALL)
  }

  /** Calls the node that has the tunnel; undefined when there is none. */
  private async ask<Result>(id: string, name: string): Promise<Result | ApiError | undefined> {
    const { calls, table } = this.options
    const nodeId = id.slice(0, Math.max(0, id.lastIndexOf(SEPARATOR)))
    if (table.node(nodeId)?.status !== 'reachable') return undefined
    return ask<Result>(calls, nodeId, { name, body: id })
  }

  /** Only what is on the page becomes a document: a node may have thousands of tunnels. */
  private searchHere(search: TunnelSearch): LocalSearch {
    const q = search.q?.toLowerCase()
    const matching = Array.from(this.options.tunnels.all()).filter(
      (tunnel) =>
        (search.endpoint === undefined || endpointIdOf(tunnel) === search.endpoint) &&
        (search.tenant === undefined || tunnel.tenantId === search.tenant) &&
        (q === undefined || textsOf(tunnel).some((text) => text.toLowerCase().includes(q))),
    )
    const { items } = pageOf(matching, {
      ...search,
      // One more than the limit, from which the caller sees that there are further ones.
      limit: search.limit + 1,
      keyOf: (tunnel) => sortKey(endpointIdOf(tunnel), this.idOf(tunnel)),
    })
    return { tunnels: items.map((tunnel) => this.documentOf(tunnel)), total: matching.length }
  }

  private endpointHere(routeKey: RouteKey): readonly TunnelDocument[] {
    return Array.from(this.options.tunnels.all())
      .filter((tunnel) => tunnel.routeKey === routeKey)
      .map((tunnel) => this.documentOf(tunnel))
  }

  private documentHere(id: string): TunnelDocument | undefined {
    const tunnel = this.find(id)
    return tunnel === undefined ? undefined : this.documentOf(tunnel)
  }

  private disconnectHere(id: string): DisconnectedDocument | undefined {
    const tunnel = this.find(id)
    if (tunnel === undefined) return undefined
    this.options.tunnels.redial({ reason: 'operator-asks', tunnel })
    return { id, in_flight: tunnel.streamCount }
  }

  private find(id: string): Tunnel | undefined {
    const localId = id.slice(id.lastIndexOf(SEPARATOR) + 1)
    for (const tunnel of this.options.tunnels.all()) if (tunnel.id === localId) return tunnel
    return undefined
  }

  private idOf(tunnel: Tunnel): string {
    return this.options.table.localNode.id + SEPARATOR + tunnel.id
  }

  private documentOf(tunnel: Tunnel): TunnelDocument {
    const { agent, tokenExpiresAtMs } = tunnel
    const record = tunnel.record()
    const { rttMs, lastRequestAtMs } = record
    return {
      id: this.idOf(tunnel),
      node_id: this.options.table.localNode.id,
      endpoint_id: endpointIdOf(tunnel),
      tenant_id: tunnel.tenantId,
      remote_addr: tunnel.remoteAddress,
      ...(agent !== UNANNOUNCED && { agent: agentOf(tunnel) }),
      connected_at: timeText(record.connectedAtMs),
      ...(lastRequestAtMs !== undefined && { last_request_at: timeText(lastRequestAtMs) }),
      ...(rttMs !== undefined && { rtt_ms: Math.round(rttMs * 10) / 10 }),
      in_flight: tunnel.streamCount,
      requests: record.requests,
      declined: record.declined,
      received_bytes: record.receivedBytes,
      sent_bytes: record.sentBytes,
      ...(Number.isFinite(tokenExpiresAtMs) && { token_expires_at: timeText(tokenExpiresAtMs) }),
      moving: tunnel.isLeaving,
    }
  }
}

function agentOf({ agent }: Tunnel): NonNullable<TunnelDocument['agent']> {
  const { name, version, platform, listenerId, labels } = agent
  return { name, version, platform, listener_id: listenerId, labels: Object.fromEntries(labels) }
}

/** The texts that a search looks at. */
function textsOf(tunnel: Tunnel): string[] {
  const { agent, remoteAddress } = tunnel
  const labels = Array.from(agent.labels, ([name, value]) => `${name}=${value}`)
  return [endpointIdOf(tunnel), remoteAddress, agent.name, ...labels]
}

function endpointIdOf({ routeKey }: Tunnel): string {
  return splitRouteKey(routeKey).endpointId
}

function sortKey(endpointId: string, id: string): SortKey {
  return [0, `${endpointId}\n${id}`]
}

function timeText(timeMs: number): string {
  return new Date(timeMs).toISOString()
}
