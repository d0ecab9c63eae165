import type { RouteKey } from '../../../cluster/route-key.ts'
import { bucketDebtMs, chargeBucket } from '../../../std/token-bucket.ts'
import { type AccessRule, rateOf } from './settings.ts'

export interface RuleRatesOptions {
  /** Each process that serves clients admits an equal part of a rate. */
  readonly processCount: number
  readonly isServed: (routeKey: RouteKey) => boolean
}

export const COUNTS_MAX = 50_000

const SWEEP_MS = 1_000

/**
 * The `rate` of each rule at each endpoint, as a token bucket that holds the requests of one
 * second, minute or hour. A bucket is one number: the time at which it is full again.
 *
 * Clients can name any endpoint, so those without upstreams share one bucket of their rule. So do
 * further endpoints when the table is full: no bucket is forgotten before it is full.
 */
export class RuleRates {
  private readonly options: RuleRatesOptions
  /** By the text of the rule, so that a reload refills nothing. */
  private readonly buckets = new Map<string, number>()
  private sweptMs = Number.NEGATIVE_INFINITY

  constructor(options: RuleRatesOptions) {
    this.options = options
  }

  get size(): number {
    return this.buckets.size
  }

  /** Counts a request and returns 0, or returns how long it would have to wait. */
  take(rule: AccessRule, routeKey: RouteKey, nowMs: number): number {
    const rate = rateOf(rule)
    if (rate === undefined) return 0
    const requests = rate.requests / this.options.processCount
    const costMs = rate.windowMs / requests
    const key = this.keyOf(rule, routeKey, nowMs)
    const bucket = this.buckets.get(key)
    const waitMs = bucketDebtMs(bucket, nowMs) - (Math.ceil(requests) - 1) * costMs
    // Sums of fractions are not exact.
    if (waitMs > costMs / 1_000) return waitMs
    this.buckets.set(key, chargeBucket(bucket, costMs, nowMs))
    return 0
  }

  private keyOf(rule: AccessRule, routeKey: RouteKey, nowMs: number): string {
    const shared = `${rule.tenant}\n${rule.endpoint}\n${rule.path}\n${rule.rate}\n`
    const own = shared + routeKey
    if (this.buckets.has(own)) return own
    if (this.size >= COUNTS_MAX) this.sweep(nowMs)
    return this.size < COUNTS_MAX && this.options.isServed(routeKey) ? own : shared
  }

  private sweep(nowMs: number): void {
    if (nowMs - this.sweptMs < SWEEP_MS) return
    this.sweptMs = nowMs
    for (const [key, fullAtMs] of this.buckets) if (fullAtMs <= nowMs) this.buckets.delete(key)
  }
}
