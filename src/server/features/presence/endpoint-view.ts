import type { ClusterNode } from '#core/routing-table/node.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import { parseSearchTerm } from '#std/search-text.ts'
import { NodeExposure } from '../../ingress/access/node-exposure.ts'
import type { EndpointName } from '../../admin/api/property-schemas.ts'
import { formatTimestamp } from '../../admin/api/schema.ts'
import type { CallHandler } from '../../cluster/rpc/call.ts'
import { gather } from '../../cluster/rpc/gather.ts'
import { type NodeServices, type PrimaryServices, definePrimaryFeature } from '../feature.ts'
import {
  type EndpointDetailDocument,
  type EndpointDocument,
  type EndpointSearch,
  type EndpointsDocument,
  type EndpointLookup,
  ENDPOINT_OPERATIONS,
} from './endpoint-operations.ts'
import { toRouteKey, splitRouteKey } from '../../base/tenants/route-key.ts'
import { EndpointHistory, type EndpointRecord } from './endpoint-history.ts'
import { paginate, type SortKey } from '../../cluster/rpc/page.ts'
import { listEndpointUrls } from './endpoint-urls.ts'
import { HistorySync } from './history-sync.ts'
import { ENDPOINT_CALL } from './tunnel-view.ts'

/** The maximum number of offline endpoints that the API lists. */
const OFFLINE_ENDPOINTS_MAX = 20_000

/** The nodes that an endpoint is currently connected to, and its total number of tunnels. */
interface EndpointConnections {
  readonly nodes: readonly ClusterNode[]
  readonly tunnels: number
}

/**
 * The admin API's view of the cluster's endpoints. Searches read this node's local tables, so they
 * put little load on peers. Only the tunnels of a single endpoint are fetched by RPC.
 */
class EndpointView implements EndpointLookup {
  readonly handlers: readonly CallHandler[]
  private readonly node: NodeServices
  private readonly primary: PrimaryServices
  private readonly history: EndpointHistory
  private readonly waiters = new Map<RouteKey, Set<() => void>>()

  constructor(node: NodeServices, primary: PrimaryServices) {
    const { config, table, calls, logger } = node
    const history = new EndpointHistory({
      retentionMs: config.admin.rememberGoneMs,
      offlineEndpointsMax: OFFLINE_ENDPOINTS_MAX,
    })
    const historySync = new HistorySync({ table, calls, history, logger: logger.child('admin') })
    this.node = node
    this.primary = primary
    this.history = history
    this.handlers = [historySync.handler]
    node.tenants.deleted.watchReuse((tenantId, atMs) => history.forgetTenant(tenantId, atMs))
    table.watch({
      nodeChanged: (peer) => historySync.onNodeChanged(peer),
      endpointChanged: (routeKey, isServed) => {
        history.update(routeKey, isServed, Date.now())
        if (isServed) for (const resolve of this.waiters.get(routeKey) ?? []) resolve()
      },
    })
  }

  async search({
    q,
    tenant,
    node,
    state,
    sort,
    ...page
  }: EndpointSearch): Promise<EndpointsDocument> {
    const searchTerm = q === '' ? undefined : q?.toLowerCase()
    const labelMatches =
      searchTerm === undefined
        ? undefined
        : await this.primary.features.endpointLabels?.findByLabel(parseSearchTerm(searchTerm))
    const matchingRecords = Array.from(this.history.records(state, Date.now())).filter(
      ({ routeKey }) => {
        if (searchTerm === undefined && tenant === undefined && node === undefined) return true
        const { endpointId, tenantId } = splitRouteKey(routeKey)
        return (
          (searchTerm === undefined ||
            endpointId.toLowerCase().includes(searchTerm) ||
            labelMatches?.has(routeKey) === true) &&
          (tenant === undefined || tenantId === tenant) &&
          (node === undefined || this.isOnNode(node, routeKey))
        )
      },
    )
    const getKey = (record: EndpointRecord): SortKey => this.getSortKey(record, sort)
    const { items, next } = paginate(matchingRecords, { ...page, getKey })
    return {
      endpoints: await this.toDocuments(items),
      total: matchingRecords.length,
      next,
    }
  }

  async get({ id, tenant }: EndpointName): Promise<EndpointDetailDocument | undefined> {
    const routeKey = toRouteKey(tenant, id)
    const record = this.history.get(routeKey, Date.now())
    if (record === undefined) return undefined
    const nodeIds = this.getConnections(routeKey).nodes.map((node) => node.id)
    const [[summary], { results, missing: missingNodes }] = await Promise.all([
      this.toDocuments([record]),
      gather(this.node.calls, nodeIds, ENDPOINT_CALL, routeKey),
    ])
    if (summary === undefined) return undefined
    const connectedTunnels = results.flat()
    const allowlists = connectedTunnels.map(({ network }) => network?.allow)
    const hasAllAllowlists =
      allowlists.length > 0 && allowlists.every((allow) => allow !== undefined)
    const networkDetails = hasAllAllowlists && {
      network: { allow: [...new Set(allowlists.flat())] },
    }
    return {
      ...summary,
      ...networkDetails,
      urls: listEndpointUrls(this.node, this.primary.configuration.effective.proxy, routeKey),
      connected: connectedTunnels,
      missing_nodes: missingNodes,
    }
  }

  async waitUntilOnline({ id, tenant }: EndpointName, signal: AbortSignal): Promise<boolean> {
    const routeKey = toRouteKey(tenant, id)
    if (this.getConnections(routeKey).tunnels > 0) return true
    if (signal.aborted) return false
    const waiters = this.waiters.get(routeKey) ?? new Set()
    this.waiters.set(routeKey, waiters)
    return new Promise((resolve) => {
      const finish = (isOnline: boolean): void => {
        waiters.delete(onOnline)
        if (waiters.size === 0) this.waiters.delete(routeKey)
        resolve(isOnline)
      }
      const onOnline = (): void => finish(true)
      waiters.add(onOnline)
      signal.addEventListener('abort', () => finish(false), { once: true })
    })
  }

  private isOnNode(nodeId: string, routeKey: RouteKey): boolean {
    return this.node.table.node(nodeId)?.endpoints.has(routeKey) === true
  }

  private getSortKey(record: EndpointRecord, sort: EndpointSearch['sort']): SortKey {
    const { routeKey, goneSinceMs, onlineSinceMs } = record
    const { endpointId, tenantId } = splitRouteKey(routeKey)
    const name = `${endpointId}\n${tenantId}`
    if (sort === 'tunnels') return [-this.getConnections(routeKey).tunnels, name]
    return [sort === 'recent' ? -(goneSinceMs ?? onlineSinceMs) : 0, name]
  }

  private getConnections(routeKey: RouteKey): EndpointConnections {
    const nodes = this.node.table.getServingNodes(routeKey)
    const tunnels = nodes.reduce((sum, { endpoints }) => sum + (endpoints.get(routeKey) ?? 0), 0)
    return { nodes, tunnels }
  }

  /**
   * Builds the API documents. Labels are fetched last, so that all other properties are a
   * consistent snapshot.
   */
  private async toDocuments(records: readonly EndpointRecord[]): Promise<EndpointDocument[]> {
    const exposure = new NodeExposure(this.node)
    const snapshots = records.map(
      (record) => [record.routeKey, this.toDocument(record, exposure)] as const,
    )
    const labels = await this.primary.features.endpointLabels?.getLabels(
      snapshots.map(([key]) => key),
    )
    return snapshots.map(([key, document]) =>
      Object.assign(document, { labels: [...(labels?.get(key) ?? [])].sort() }),
    )
  }

  private toDocument(
    { routeKey, ...timestamps }: EndpointRecord,
    exposure: NodeExposure,
  ): Omit<EndpointDocument, 'labels'> {
    const { nodes, tunnels } = this.getConnections(routeKey)
    const { endpointId, tenantId } = splitRouteKey(routeKey)
    const { firstSeenMs, onlineSinceMs, goneSinceMs } = timestamps
    const network = this.node.table.networkByService.get(routeKey)
    return {
      id: endpointId,
      tenant_id: tenantId,
      state: goneSinceMs === undefined ? 'online' : 'gone',
      tunnels,
      nodes: nodes.map(({ id }) => id),
      access: exposure.describe(routeKey).summary,
      ...(this.node.table.listeners.get(routeKey)?.isNetwork === true && { network: {} }),
      ...(network !== undefined && { via: splitRouteKey(network).endpointId }),
      first_seen: formatTimestamp(firstSeenMs),
      online_since: formatTimestamp(onlineSinceMs),
      ...(goneSinceMs !== undefined && { gone_since: formatTimestamp(goneSinceMs) }),
    }
  }
}

export const endpointList = definePrimaryFeature({
  operations: ENDPOINT_OPERATIONS,
  build: (node, primary) => new EndpointView(node, primary),
})
