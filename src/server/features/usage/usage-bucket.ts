import { shaped } from '../../../std/shape.ts'
import { addUsage, noUsage, rowOf, usageOf, type Usage, type UsageRow } from './usage-counts.ts'

export const HOUR_MS = 3_600_000

/** Of more endpoints, those with the most requests keep a row of their own. */
export const ENDPOINTS_KEPT = 1_000
/** With so many rows, the others lose theirs. */
const ENDPOINTS_MAX = 2 * ENDPOINTS_KEPT

/** A bucket as JSON: rows by tenant, and by endpoint within it. */
export interface BucketJson {
  /** Milliseconds since 1970. */
  readonly sinceMs: number
  /** The node that counted. Buckets of 0.2.0 lack it. */
  readonly nodeId?: string | undefined
  /** When the copy was made, if the count went on. The last copy of a bucket lacks it. */
  readonly openAtMs?: number | undefined
  readonly tenants: readonly (readonly [
    tenantId: string,
    other: UsageRow,
    endpoints: readonly (readonly [endpointId: string, row: UsageRow])[],
  ])[]
}

/** A bucket of a file or of another node; undefined when it is none. */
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
 * The use of a node within one hour:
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
   * The counts of an endpoint, to be added to at once. `isServed`: an upstream of it is known;
   * names that clients make up get no row.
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

  /** Whether there is a row for an endpoint without requests. */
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

  /** The endpoints with the fewest requests become a part of `other`. */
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

/** All that was counted, as one number: of two copies of a bucket, the newer one has more. */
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
