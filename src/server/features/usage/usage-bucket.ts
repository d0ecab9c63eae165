import { shaped } from '../../../std/shape.ts'
import { addUsage, noUsage, rowOf, usageOf, type Usage, type UsageRow } from './usage-counts.ts'

export const HOUR_MS = 3_600_000

/** How many endpoints keep a row of their own when a bucket is trimmed: the busiest ones. */
export const ENDPOINTS_KEPT = 1_000
/** A bucket is trimmed when it has this many rows and needs another. */
const ENDPOINTS_MAX = 2 * ENDPOINTS_KEPT

/** A bucket as JSON: rows by tenant, and by endpoint within it. */
export interface BucketJson {
  /** When the counting began, in milliseconds since 1970. */
  readonly sinceMs: number
  /** The node that counted. Buckets of 0.2.0 lack it. */
  readonly nodeId?: string | undefined
  /** When this copy was made, if the process was still counting. The final copy lacks it. */
  readonly openAtMs?: number | undefined
  readonly tenants: readonly (readonly [
    tenantId: string,
    other: UsageRow,
    endpoints: readonly (readonly [endpointId: string, row: UsageRow])[],
  ])[]
}

/** Checks a bucket from a file, the database or another node; undefined if it is malformed. */
export const parseBucket = shaped({
  sinceMs: 'integer',
  nodeId: 'text?',
  openAtMs: 'integer?',
  tenants: 'list',
}) as (value: unknown) => BucketJson | undefined

interface TenantUsage {
  /** Endpoints without a row, and requests that were refused before they had an endpoint. */
  readonly other: Usage
  readonly endpoints: Map<string, Usage>
}

/**
 * The counts of one process within one hour:
 *
 *     acme ─┬─ orders  912 requests …       the 1,000 endpoints with the most requests
 *           ├─ users   340 requests …
 *           └─ other    17 requests …       the rest, so that the total of a tenant is exact
 */
export class UsageBucket {
  /** When the count began, within the hour: milliseconds since 1970. */
  readonly sinceMs: number
  private readonly tenants = new Map<string, TenantUsage>()
  private endpointCount = 0

  constructor(sinceMs: number) {
    this.sinceMs = sinceMs
  }

  /** The end of the hour. */
  get endMs(): number {
    return (Math.floor(this.sinceMs / HOUR_MS) + 1) * HOUR_MS
  }

  /**
   * The counts to which the use of an endpoint is added. Add to them at once, since the next call
   * may trim the row away. An endpoint gets a new row only if `isServed`, so that names which
   * clients make up cannot fill the bucket.
   */
  of(tenantId: string, endpointId: string | undefined, isServed: boolean): Usage {
    let tenant = this.tenants.get(tenantId)
    if (tenant === undefined) {
      tenant = { other: noUsage(), endpoints: new Map() }
      this.tenants.set(tenantId, tenant)
    }
    if (endpointId === undefined) return tenant.other
    const known = tenant.endpoints.get(endpointId)
    if (known !== undefined) return known
    if (!isServed) return tenant.other
    if (this.endpointCount >= ENDPOINTS_MAX) this.trim()
    const usage = noUsage()
    tenant.endpoints.set(endpointId, usage)
    this.endpointCount += 1
    return usage
  }

  /** Whether an endpoint that has only a tunnel, and no requests, may still get a row. */
  get hasRoom(): boolean {
    return this.endpointCount < ENDPOINTS_KEPT
  }

  toJson(): BucketJson {
    const tenants = Array.from(this.tenants, ([tenantId, { other, endpoints }]) => {
      const rows = Array.from(endpoints, ([id, usage]) => [id, rowOf(usage)] as const)
      return [tenantId, rowOf(other), rows] as const
    })
    return { sinceMs: this.sinceMs, tenants }
  }

  /** Keeps the ENDPOINTS_KEPT busiest rows, and adds the rest to `other` of their tenants. */
  private trim(): void {
    const counts = Array.from(this.tenants.values()).flatMap(({ endpoints }) =>
      Array.from(endpoints.values(), ({ requests }) => requests),
    )
    const least = counts.toSorted((a, b) => b - a)[ENDPOINTS_KEPT - 1] ?? 0
    let ties = ENDPOINTS_KEPT - counts.filter((count) => count > least).length
    for (const { endpoints, other } of this.tenants.values()) {
      for (const [endpointId, usage] of endpoints) {
        if (usage.requests > least || (usage.requests === least && ties-- > 0)) continue
        addUsage(other, usage)
        endpoints.delete(endpointId)
        this.endpointCount -= 1
      }
    }
  }
}

/** The sum of all counts in a bucket. Of two copies, the newer one never has a lower weight. */
export function weightOf({ tenants }: BucketJson): number {
  let weight = 0
  for (const [, other, endpoints] of tenants) {
    for (const row of [other, ...endpoints.map(([, counts]) => counts)]) {
      for (const count of row) weight += count
    }
  }
  return weight
}

/** Each row of a bucket; `endpointId` is undefined for the rest of a tenant. */
export function* rowsOf({
  tenants,
}: BucketJson): Generator<{ tenantId: string; endpointId: string | undefined; usage: Usage }> {
  for (const [tenantId, other, endpoints] of tenants) {
    yield { tenantId, endpointId: undefined, usage: usageOf(other) }
    for (const [endpointId, row] of endpoints) yield { tenantId, endpointId, usage: usageOf(row) }
  }
}
