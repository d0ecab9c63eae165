import type { ClusterTable } from '../../../cluster/cluster-table.ts'
import type { ClusterNode } from '../../../cluster/node.ts'
import type { RouteKey } from '../../../cluster/route-key.ts'
import type {
  EndpointDetailDocument,
  EndpointDocument,
  EndpointName,
  EndpointSearch,
  EndpointsDocument,
} from './endpoint-operations.ts'
import { routeKeyOf, splitRouteKey } from '../../tenants/route-key.ts'
import type { EndpointHistory, EndpointRecord } from './endpoint-history.ts'
import { pageOf, type SortKey } from '../../calls/page.ts'
import type { TunnelView } from './tunnel-view.ts'

export interface EndpointViewOptions {
  readonly table: ClusterTable
  readonly history: EndpointHistory
  readonly tunnels: TunnelView
}

/** Where an endpoint is connected now. */
interface Presence {
  readonly nodes: readonly ClusterNode[]
  readonly tunnels: number
}

/**
 * The endpoints of the cluster. Searches read this node's own tables, so that they cost no other
 * node anything; only the tunnels of a single endpoint are asked for.
 */
export class EndpointView {
  private readonly options: EndpointViewOptions
  private readonly waiting = new Map<RouteKey, Set<() => void>>()

  constructor(options: EndpointViewOptions) {
    this.options = options
    options.table.watch({
      endpointChanged: (routeKey, isServed) => {
        options.history.changed(routeKey, isServed, Date.now())
        if (isServed) for (const resolve of this.waiting.get(routeKey) ?? []) resolve()
      },
    })
  }

  search({ q, tenant, node, state, sort, ...page }: EndpointSearch): EndpointsDocument {
    const part = q?.toLowerCase()
    const matching = Array.from(this.options.history.records(state, Date.now())).filter(
      ({ routeKey }) => {
        if (part === undefined && tenant === undefined && node === undefined) return true
        const { endpointId, tenantId } = splitRouteKey(routeKey)
        return (
          (part === undefined || endpointId.toLowerCase().includes(part)) &&
          (tenant === undefined || tenantId === tenant) &&
          (node === undefined || this.isOn(node, routeKey))
        )
      },
    )
    const keyOf = (record: EndpointRecord): SortKey => this.sortKey(record, sort)
    const { items, next } = pageOf(matching, { ...page, keyOf })
    return {
      endpoints: items.map((record) => this.documentOf(record)),
      total: matching.length,
      next,
    }
  }

  async get({ id, tenant }: EndpointName): Promise<EndpointDetailDocument | undefined> {
    const { history, tunnels } = this.options
    const routeKey = routeKeyOf(tenant, id)
    const record = history.get(routeKey, Date.now())
    if (record === undefined) return undefined
    const nodeIds = this.presenceOf(routeKey).nodes.map((node) => node.id)
    const { results, missing } = await tunnels.ofEndpoint(routeKey, nodeIds)
    return { ...this.documentOf(record), connected: results, missing_nodes: missing }
  }

  async online({ id, tenant }: EndpointName, signal: AbortSignal): Promise<boolean> {
    const routeKey = routeKeyOf(tenant, id)
    if (this.presenceOf(routeKey).tunnels > 0) return true
    if (signal.aborted) return false
    const waiting = this.waiting.get(routeKey) ?? new Set()
    this.waiting.set(routeKey, waiting)
    return new Promise((resolve) => {
      const end = (isOnline: boolean): void => {
        waiting.delete(appeared)
        if (waiting.size === 0) this.waiting.delete(routeKey)
        resolve(isOnline)
      }
      const appeared = (): void => end(true)
      waiting.add(appeared)
      signal.addEventListener('abort', () => end(false), { once: true })
    })
  }

  private isOn(nodeId: string, routeKey: RouteKey): boolean {
    return this.options.table.node(nodeId)?.endpoints.has(routeKey) === true
  }

  private sortKey(record: EndpointRecord, sort: EndpointSearch['sort']): SortKey {
    const { routeKey, goneSinceMs, onlineSinceMs } = record
    const { endpointId, tenantId } = splitRouteKey(routeKey)
    const name = `${endpointId}\n${tenantId}`
    if (sort === 'tunnels') return [-this.presenceOf(routeKey).tunnels, name]
    return [sort === 'recent' ? -(goneSinceMs ?? onlineSinceMs) : 0, name]
  }

  private presenceOf(routeKey: RouteKey): Presence {
    const nodes = this.options.table.servedBy(routeKey)
    const tunnels = nodes.reduce((sum, { endpoints }) => sum + (endpoints.get(routeKey) ?? 0), 0)
    return { nodes, tunnels }
  }

  private documentOf({ routeKey, ...times }: EndpointRecord): EndpointDocument {
    const { nodes, tunnels } = this.presenceOf(routeKey)
    const { endpointId, tenantId } = splitRouteKey(routeKey)
    const { firstSeenMs, onlineSinceMs, goneSinceMs } = times
    return {
      id: endpointId,
      tenant_id: tenantId,
      state: goneSinceMs === undefined ? 'online' : 'gone',
      tunnels,
      nodes: nodes.map(({ id }) => id),
      first_seen: new Date(firstSeenMs).toISOString(),
      online_since: new Date(onlineSinceMs).toISOString(),
      ...(goneSinceMs !== undefined && { gone_since: new Date(goneSinceMs).toISOString() }),
    }
  }
}
