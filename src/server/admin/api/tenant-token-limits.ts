import { BoundedMap } from '#std/bounded-map.ts'
import { DAY_MS } from '#std/duration.ts'
import { bucketDebtMs, chargeBucket } from '#std/token-bucket.ts'
import { ApiError } from './api-error.ts'

/** Keeps one tenant from taking all of the slots for viewers of live requests. */
const STREAMS_MAX = 8

/**
 * A deletion leaves a tombstone that counts toward the cluster's storage for weeks, and a closed
 * port's number is not reused for an hour. Creating and deleting in a loop would use up both.
 */
const DELETION_RATES = {
  port: { count: 10, periodMs: DAY_MS / 24, text: 'close 10 ports an hour' },
  other: { count: 1_000, periodMs: DAY_MS, text: 'delete 1,000 objects a day' },
} as const

const BUCKETS_MAX = 200_000

/** Limits what the bound tokens of each tenant may use on this node. */
export class TenantTokenLimits {
  private readonly streamCounts = new Map<string, number>()
  /** Maps each rate and tenant to the time at which its token bucket is full again. */
  private readonly buckets = new BoundedMap<string, number>(BUCKETS_MAX)

  /** Counts a stream until `signal` aborts. Returns an error if the tenant has too many. */
  admitStream(tenantId: string, signal: AbortSignal): ApiError | undefined {
    const count = this.streamCounts.get(tenantId) ?? 0
    if (count >= STREAMS_MAX)
      return new ApiError('limit-reached', `the tenant already has ${STREAMS_MAX} open streams`)
    if (signal.aborted) return undefined
    this.streamCounts.set(tenantId, count + 1)
    signal.addEventListener('abort', () => {
      const remaining = (this.streamCounts.get(tenantId) ?? 1) - 1
      if (remaining === 0) this.streamCounts.delete(tenantId)
      else this.streamCounts.set(tenantId, remaining)
    })
    return undefined
  }

  /** Returns an error if the tenant has deleted too many objects. */
  checkDeletion(tenantId: string, resource: string, nowMs: number): ApiError | undefined {
    const { key, costMs, periodMs, text } = findBucket(tenantId, resource)
    if (bucketDebtMs(this.buckets.get(key), nowMs) + costMs <= periodMs) return undefined
    return new ApiError('limit-reached', `the tenant's tokens may ${text}; try again later`)
  }

  countDeletion(tenantId: string, resource: string, nowMs: number): void {
    const { key, costMs } = findBucket(tenantId, resource)
    this.buckets.set(key, chargeBucket(this.buckets.get(key), costMs, nowMs))
  }
}

function findBucket(tenantId: string, resource: string) {
  const kind = resource === 'port' ? 'port' : 'other'
  const rate = DELETION_RATES[kind]
  return { ...rate, key: `${kind} ${tenantId}`, costMs: rate.periodMs / rate.count }
}
