import type { RouteKey } from '#core/routing-table/route-key.ts'
import { bucketDebtMs, chargeBucket } from '#std/token-bucket.ts'
import { type AccessRule, parseRate } from './settings.ts'

export interface RuleRateLimiterOptions {
  /** The number of processes that serve clients. Each gets an equal fraction of the rate. */
  readonly processCount: number
  readonly isServed: (routeKey: RouteKey) => boolean
}

export const BUCKETS_MAX = 50_000

const SWEEP_INTERVAL_MS = 1_000

/**
 * Enforces the `rate` of access rules, with one token bucket per rule and endpoint. The burst size
 * is the number of requests allowed per second, minute or hour.
 *
 * Clients can request any endpoint name, so endpoints without upstreams share one bucket per rule.
 * The number of buckets is limited, and only fully refilled buckets are evicted. If there is no
 * room, a new endpoint also uses the shared bucket.
 */
export class RuleRateLimiter {
  private readonly options: RuleRateLimiterOptions
  /**
   * The token buckets. Keys are derived from the rule's content, so a config reload does not refill
   * them.
   */
  private readonly buckets = new Map<string, number>()
  private lastSweepAtMs = Number.NEGATIVE_INFINITY

  constructor(options: RuleRateLimiterOptions) {
    this.options = options
  }

  get size(): number {
    return this.buckets.size
  }

  /** Takes a token and returns 0, or returns the time until a token is available. */
  take(rule: AccessRule, routeKey: RouteKey, nowMs: number): number {
    const rate = parseRate(rule)
    if (rate === undefined) return 0
    const requests = rate.requests / this.options.processCount
    const costMs = rate.windowMs / requests
    const key = this.bucketKey(rule, routeKey, nowMs)
    const bucket = this.buckets.get(key)
    const waitMs = bucketDebtMs(bucket, nowMs) - (Math.ceil(requests) - 1) * costMs
    // Tolerate floating-point rounding errors.
    if (waitMs > costMs / 1_000) return waitMs
    this.buckets.set(key, chargeBucket(bucket, costMs, nowMs))
    return 0
  }

  private bucketKey(rule: AccessRule, routeKey: RouteKey, nowMs: number): string {
    const sharedKey = `${rule.tenant}\n${rule.endpoint}\n${rule.path}\n${rule.rate}\n`
    const endpointKey = sharedKey + routeKey
    if (this.buckets.has(endpointKey)) return endpointKey
    if (this.size >= BUCKETS_MAX) this.sweep(nowMs)
    return this.size < BUCKETS_MAX && this.options.isServed(routeKey) ? endpointKey : sharedKey
  }

  private sweep(nowMs: number): void {
    if (nowMs - this.lastSweepAtMs < SWEEP_INTERVAL_MS) return
    this.lastSweepAtMs = nowMs
    for (const [key, fullAtMs] of this.buckets) if (fullAtMs <= nowMs) this.buckets.delete(key)
  }
}
