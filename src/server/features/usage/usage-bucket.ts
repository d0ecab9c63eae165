import { shapeValidator } from '#std/shape.ts'
import {
  addUsage,
  createUsage,
  toUsageRow,
  parseUsageRow,
  type Usage,
  type UsageRow,
} from './usage-counts.ts'

export const HOUR_MS = 3_600_000

/** When a usage bucket is trimmed, this many of the busiest endpoints keep their own row. */
export const RETAINED_ENDPOINTS_MAX = 1_000
/** The maximum number of endpoint rows in a usage bucket. Adding another row trims the bucket. */
const ENDPOINTS_MAX = 2 * RETAINED_ENDPOINTS_MAX

/** The serialized form of a bucket: rows by tenant, and by endpoint within each tenant. */
export interface BucketJson {
  /** When counting started, as Unix time in ms. */
  readonly sinceMs: number
  /** The node that recorded the counts. Missing in buckets from 0.2.0. */
  readonly nodeId?: string | undefined
  /**
   * When this snapshot of the bucket was taken. Not set in the final snapshot, which is taken when
   * counting has finished.
   */
  readonly openAtMs?: number | undefined
  readonly tenants: readonly (readonly [
    tenantId: string,
    other: UsageRow,
    endpoints: readonly (readonly [endpointId: string, row: UsageRow])[],
    /** Set if the tenant reused a deleted tenant's ID after the bucket's `sinceMs`. */
    sinceMs?: number,
  ])[]
}

/** Validates a bucket from a file, the database or a peer. Returns undefined if it is malformed. */
export const parseBucket = shapeValidator({
  sinceMs: 'integer',
  nodeId: 'text?',
  openAtMs: 'integer?',
  tenants: 'list',
}) as (value: unknown) => BucketJson | undefined

interface TenantUsage {
  readonly tenantId: string
  readonly sinceMs: number | undefined
  /**
   * The usage of endpoints without their own row, and of requests rejected before an endpoint was
   * resolved.
   */
  readonly other: Usage
  readonly endpoints: Map<string, Usage>
}

/**
 * One process's usage counts for one hour:
 *
 *     acme ─┬─ orders  912 requests …       the 1,000 endpoints with the most requests
 *           ├─ users   340 requests …
 *           └─ other    17 requests …       the rest, so that the total of a tenant is exact
 */
export class UsageBucket {
  /** When counting started within the hour, as Unix time in ms. */
  readonly sinceMs: number
  private readonly tenants = new Map<string, TenantUsage>()
  /** The counts of deleted tenants whose IDs were reused. */
  private readonly deletedTenants: TenantUsage[] = []
  private endpointCount = 0

  constructor(sinceMs: number) {
    this.sinceMs = sinceMs
  }

  /** The end of the bucket's hour. */
  get endMs(): number {
    return (Math.floor(this.sinceMs / HOUR_MS) + 1) * HOUR_MS
  }

  /**
   * Returns the counters to increment for an endpoint. Update them immediately, since the next call
   * may trim the row. A new row is created only if the endpoint has an upstream, so clients cannot
   * fill the bucket with made-up endpoint names.
   */
  getCounters(tenantId: string, endpointId: string | undefined, isServed: boolean): Usage {
    const tenant = this.tenants.get(tenantId) ?? this.addTenant(tenantId, undefined)
    if (endpointId === undefined) return tenant.other
    const existingUsage = tenant.endpoints.get(endpointId)
    if (existingUsage !== undefined) return existingUsage
    if (!isServed) return tenant.other
    if (this.endpointCount >= ENDPOINTS_MAX) this.trim()
    const usage = createUsage()
    tenant.endpoints.set(endpointId, usage)
    this.endpointCount += 1
    return usage
  }

  /** Starts separate counts for a new tenant that reused a deleted tenant's ID at `sinceMs`. */
  restartTenant(tenantId: string, sinceMs: number): void {
    if (sinceMs <= this.sinceMs) return
    const deletedTenant = this.tenants.get(tenantId)
    if (deletedTenant !== undefined) this.deletedTenants.push(deletedTenant)
    this.addTenant(tenantId, sinceMs)
  }

  /**
   * Whether the bucket has room for rows of idle endpoints, which have a tunnel but no requests.
   */
  get hasRoom(): boolean {
    return this.endpointCount < RETAINED_ENDPOINTS_MAX
  }

  toJson(): BucketJson {
    const tenants = Array.from(this.listTenants(), ({ tenantId, sinceMs, other, endpoints }) => {
      const rows = Array.from(endpoints, ([id, usage]) => [id, toUsageRow(usage)] as const)
      const entry = [tenantId, toUsageRow(other), rows] as const
      return sinceMs === undefined ? entry : ([...entry, sinceMs] as const)
    })
    return { sinceMs: this.sinceMs, tenants }
  }

  private addTenant(tenantId: string, sinceMs: number | undefined): TenantUsage {
    const tenant = { tenantId, sinceMs, other: createUsage(), endpoints: new Map<string, Usage>() }
    this.tenants.set(tenantId, tenant)
    return tenant
  }

  private listTenants(): TenantUsage[] {
    return [...this.deletedTenants, ...this.tenants.values()]
  }

  /**
   * Keeps the RETAINED_ENDPOINTS_MAX busiest rows, and folds the rest into their tenant's `other`
   * row.
   */
  private trim(): void {
    const counts = this.listTenants().flatMap(({ endpoints }) =>
      Array.from(endpoints.values(), ({ requests }) => requests),
    )
    const threshold = counts.toSorted((a, b) => b - a)[RETAINED_ENDPOINTS_MAX - 1] ?? 0
    let tieSlotsLeft = RETAINED_ENDPOINTS_MAX - counts.filter((count) => count > threshold).length
    for (const { endpoints, other } of this.listTenants()) {
      for (const [endpointId, usage] of endpoints) {
        if (usage.requests > threshold || (usage.requests === threshold && tieSlotsLeft-- > 0))
          continue
        addUsage(other, usage)
        endpoints.delete(endpointId)
        this.endpointCount -= 1
      }
    }
  }
}

/**
 * Returns the sum of all counts in a usage bucket. The sum acts as a version number, because counts
 * only increase.
 */
export function computeWeight({ tenants }: BucketJson): number {
  let weight = 0
  for (const [, overflowRow, endpoints] of tenants) {
    for (const row of [overflowRow, ...endpoints.map(([, counts]) => counts)]) {
      for (const count of row) weight += count
    }
  }
  return weight
}

interface BucketRow {
  readonly tenantId: string
  /** When counting started for the tenant, as Unix time in ms. */
  readonly sinceMs: number
  /** Undefined for a tenant's `other` row. */
  readonly endpointId: string | undefined
  readonly usage: Usage
}

export function* iterateRows(bucket: BucketJson): Generator<BucketRow> {
  for (const [tenantId, overflowRow, endpoints, sinceMs = bucket.sinceMs] of bucket.tenants) {
    yield { tenantId, sinceMs, endpointId: undefined, usage: parseUsageRow(overflowRow) }
    for (const [endpointId, row] of endpoints)
      yield { tenantId, sinceMs, endpointId, usage: parseUsageRow(row) }
  }
}
