import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { DeletedTenants } from '../../base/tenants/deleted-tenants.ts'
import { toRouteKey } from '../../base/tenants/route-key.ts'
import { iterateRows, type BucketJson } from './usage-bucket.ts'
import {
  addUsage,
  createUsage,
  toUsageRow,
  parseUsageRow,
  type Usage,
  type UsageRow,
} from './usage-counts.ts'

/** Restricts a sum to one tenant or one endpoint ID. An empty filter matches everything. */
export interface UsageFilter {
  readonly tenant?: string | undefined
  readonly endpoint?: string | undefined
}

/** The serialized form of a UsageSum, as sent between nodes. */
export interface UsageSumJson {
  readonly tenants: readonly (readonly [tenantId: string, row: UsageRow])[]
  readonly endpoints: readonly (readonly [RouteKey, UsageRow])[]
}

/**
 * Aggregates usage across hours and nodes. Once a deleted tenant's ID is reused, its usage counts
 * under `<id>:deleted`, which no tenant can have.
 */
export class UsageSum {
  readonly total = createUsage()
  private readonly tenants = new Map<string, Usage>()
  private readonly endpoints = new Map<RouteKey, Usage>()
  private readonly deletedTenants: DeletedTenants

  constructor(deletedTenants: DeletedTenants) {
    this.deletedTenants = deletedTenants
  }

  addBucket(bucket: BucketJson, { tenant, endpoint }: UsageFilter): void {
    for (const { tenantId: id, sinceMs, endpointId, usage } of iterateRows(bucket)) {
      const tenantId = sinceMs < this.deletedTenants.getReusedAtMs(id) ? `${id}:deleted` : id
      if (tenant !== undefined && tenantId !== tenant) continue
      if (endpoint !== undefined && endpointId !== endpoint) continue
      this.addTenant(tenantId, usage)
      if (endpointId !== undefined) add(this.endpoints, toRouteKey(tenantId, endpointId), usage)
    }
  }

  addSum({ tenants, endpoints }: UsageSumJson): void {
    for (const [tenantId, row] of tenants) this.addTenant(tenantId, parseUsageRow(row))
    for (const [routeKey, row] of endpoints) add(this.endpoints, routeKey, parseUsageRow(row))
  }

  /** Returns all tenants, sorted by request count in descending order. */
  busiestTenants(): [tenantId: string, usage: Usage][] {
    return sortByRequests(this.tenants)
  }

  busiestEndpoints(count: number): [RouteKey, Usage][] {
    return sortByRequests(this.endpoints).slice(0, count)
  }

  /** Serializes the sum with all tenants, but only the `endpointCount` busiest endpoints. */
  toJson(endpointCount: number): UsageSumJson {
    const endpoints = this.busiestEndpoints(endpointCount)
    return {
      tenants: Array.from(this.tenants, ([tenantId, usage]) => [tenantId, toUsageRow(usage)]),
      endpoints: endpoints.map(([routeKey, usage]) => [routeKey, toUsageRow(usage)]),
    }
  }

  private addTenant(tenantId: string, usage: Usage): void {
    add(this.tenants, tenantId, usage)
    addUsage(this.total, usage)
  }
}

function add<Key>(sums: Map<Key, Usage>, key: Key, usage: Usage): void {
  const sum = sums.get(key)
  if (sum === undefined) sums.set(key, { ...usage })
  else addUsage(sum, usage)
}

function sortByRequests<Key>(sums: ReadonlyMap<Key, Usage>): [Key, Usage][] {
  return [...sums].toSorted(([, a], [, b]) => b.requests - a.requests)
}
