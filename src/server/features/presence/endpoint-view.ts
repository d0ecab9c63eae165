import type { ClusterNode } from '../../../cluster/node.ts'
import type { RouteKey } from '../../../cluster/route-key.ts'
import type { EndpointName } from '../../admin/api/members.ts'
import { timeText } from '../../admin/api/schema.ts'
import type { CallHandler } from '../../rpc/call.ts'
import { gather } from '../../rpc/gather.ts'
import { type NodeServices, type PrimaryServices, definePrimaryFeature } from '../feature.ts'
import {
  type EndpointDetailDocument,
  type EndpointDocument,
  type EndpointSearch,
  type EndpointsDocument,
  type EndpointSource,
  ENDPOINT_OPERATIONS,
} from './endpoint-operations.ts'
import { routeKeyOf, splitRouteKey } from '../../tenants/route-key.ts'
import { EndpointHistory, type EndpointRecord } from './endpoint-history.ts'
import { pageOf, type SortKey } from '../../rpc/page.ts'
import { HistorySync } from './history-sync.ts'
import { ENDPOINT_CALL } from './tunnel-view.ts'

/** The maximum number of offline endpoints that the API lists. */
const GONE_MAX = 20_000

/** The nodes that an endpoint is currently connected to, and its total number of tunnels. */
interface Presence {
  readonly nodes: readonly ClusterNode[]
  readonly tunnels: number
}

/**
 * The admin API's view of the cluster's endpoints. Searches read this node's local tables, so they
 * put little load on peers. Only the tunnels of a single endpoint are fetched by RPC.
 */
class EndpointView implements EndpointSource {
  readonly handlers: readonly CallHandler[]
  private readonly node: NodeServices
  private readonly primary: PrimaryServices
  private readonly history: EndpointHistory
  private readonly waiting = new Map<RouteKey, Set<() => void>>()

  constructor(node: NodeServices, primary: PrimaryServices) {
    const { config, table, calls, logger } = node
    const history = new EndpointHistory({
      rememberMs: config.admin.rememberGoneMs,
      goneMax: GONE_MAX,
    })
    const sync = new HistorySync({ table, calls, history, logger: logger.child('admin') })
    this.node = node
    this.primary = primary
    this.history = history
    this.handlers = [sync.handler]
    table.watch({
      nodeChanged: (other) => sync.met(other),
      endpointChanged: (routeKey, isServed) => {
        history.changed(routeKey, isServed, Date.now())
        if (isServed) for (const resolve of this.waiting.get(routeKey) ?? []) resolve()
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
    const part = q === '' ? undefined : q?.toLowerCase()
    const labelled =
      part === undefined ? undefined : await this.primary.features.endpointLabels?.withLabel(part)
    const matching = Array.from(this.history.records(state, Date.now())).filter(({ routeKey }) => {
      if (part === undefined && tenant === undefined && node === undefined) return true
      const { endpointId, tenantId } = splitRouteKey(routeKey)
      return (
        (part === undefined ||
          endpointId.toLowerCase().includes(part) ||
          labelled?.has(routeKey) === true) &&
        (tenant === undefined || tenantId === tenant) &&
        (node === undefined || this.isOn(node, routeKey))
      )
    })
    const keyOf = (record: EndpointRecord): SortKey => this.sortKey(record, sort)
    const { items, next } = pageOf(matching, { ...page, keyOf })
    return {
      endpoints: await this.documentsOf(items),
      total: matching.length,
      next,
    }
  }

  async get({ id, tenant }: EndpointName): Promise<EndpointDetailDocument | undefined> {
    const routeKey = routeKeyOf(tenant, id)
    const record = this.history.get(routeKey, Date.now())
    if (record === undefined) return undefined
    const nodeIds = this.presenceOf(routeKey).nodes.map((node) => node.id)
    const [[summary], { results, missing }] = await Promise.all([
      this.documentsOf([record]),
      gather(this.node.calls, nodeIds, ENDPOINT_CALL, routeKey),
    ])
    if (summary === undefined) return undefined
    const connected = results.flat()
    const lists = connected.map(({ network }) => network?.allow)
    const isTold = lists.length > 0 && lists.every((allow) => allow !== undefined)
    const told = isTold && { network: { allow: [...new Set(lists.flat())] } }
    return { ...summary, ...told, connected, missing_nodes: missing }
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
    return this.node.table.node(nodeId)?.endpoints.has(routeKey) === true
  }

  private sortKey(record: EndpointRecord, sort: EndpointSearch['sort']): SortKey {
    const { routeKey, goneSinceMs, onlineSinceMs } = record
    const { endpointId, tenantId } = splitRouteKey(routeKey)
    const name = `${endpointId}\n${tenantId}`
    if (sort === 'tunnels') return [-this.presenceOf(routeKey).tunnels, name]
    return [sort === 'recent' ? -(goneSinceMs ?? onlineSinceMs) : 0, name]
  }

  private presenceOf(routeKey: RouteKey): Presence {
    const nodes = this.node.table.servedBy(routeKey)
    const tunnels = nodes.reduce((sum, { endpoints }) => sum + (endpoints.get(routeKey) ?? 0), 0)
    return { nodes, tunnels }
  }

  /**
   * Builds the API documents. Labels are fetched last, so that all other properties are a
   * consistent snapshot.
   */
  private async documentsOf(records: readonly EndpointRecord[]): Promise<EndpointDocument[]> {
    const facts = records.map((record) => [record.routeKey, this.factsOf(record)] as const)
    const labels = await this.primary.features.endpointLabels?.of(facts.map(([key]) => key))
    return facts.map(([key, own]) =>
      Object.assign(own, { labels: [...(labels?.get(key) ?? [])].sort() }),
    )
  }

  private factsOf({ routeKey, ...times }: EndpointRecord): Omit<EndpointDocument, 'labels'> {
    const { nodes, tunnels } = this.presenceOf(routeKey)
    const { endpointId, tenantId } = splitRouteKey(routeKey)
    const { firstSeenMs, onlineSinceMs, goneSinceMs } = times
    const network = this.node.table.networkOf.get(routeKey)
    return {
      id: endpointId,
      tenant_id: tenantId,
      state: goneSinceMs === undefined ? 'online' : 'gone',
      tunnels,
      nodes: nodes.map(({ id }) => id),
      ...(this.node.table.listeners.of(routeKey)?.isNetwork === true && { network: {} }),
      ...(network !== undefined && { via: splitRouteKey(network).endpointId }),
      first_seen: timeText(firstSeenMs),
      online_since: timeText(onlineSinceMs),
      ...(goneSinceMs !== undefined && { gone_since: timeText(goneSinceMs) }),
    }
  }
}

export const endpointList = definePrimaryFeature({
  operations: ENDPOINT_OPERATIONS,
  build: (node, primary) => new EndpointView(node, primary),
})
