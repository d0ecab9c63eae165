import { assert } from '#std/assert.ts'
import type { RouteKey } from './route-key.ts'

export interface DisappearedEndpointLimits {
  /** How long an endpoint is tracked after its last upstream disconnects. */
  readonly ttlMs: number
  readonly endpointsMax: number
}

/**
 * Tracks endpoints whose last upstream disconnected recently. Requests for these endpoints wait
 * briefly, because during a rolling restart the upstream reconnects to another node. Requests for
 * other endpoints without upstreams do not wait.
 *
 * ClusterTable keeps a second instance, with a longer TTL, for endpoints that announced a restart.
 */
export class DisappearedEndpoints {
  private readonly limits: DisappearedEndpointLimits
  private readonly onEvict: (routeKey: RouteKey, nowMs: number) => void
  /** When each endpoint lost its last upstream, oldest first. */
  private readonly disconnectedAtMs = new Map<RouteKey, number>()

  /** `onEvict` is called when an entry expires, or is evicted to stay within `endpointsMax`. */
  constructor(
    limits: DisappearedEndpointLimits,
    onEvict: (routeKey: RouteKey, nowMs: number) => void = () => {},
  ) {
    assert(limits.endpointsMax > 0, 'endpointsMax must be positive')
    this.limits = limits
    this.onEvict = onEvict
  }

  get size(): number {
    return this.disconnectedAtMs.size
  }

  add(routeKey: RouteKey, nowMs: number): void {
    this.disconnectedAtMs.delete(routeKey)
    this.disconnectedAtMs.set(routeKey, nowMs)
    this.evict(nowMs)
  }

  remove(routeKey: RouteKey): void {
    this.disconnectedAtMs.delete(routeKey)
  }

  has(routeKey: RouteKey, nowMs: number): boolean {
    return this.getExpiryMs(routeKey, nowMs) !== undefined
  }

  /** Returns when the endpoint's entry expires, or undefined if it has none. */
  getExpiryMs(routeKey: RouteKey, nowMs: number): number | undefined {
    const expiresAtMs = (this.disconnectedAtMs.get(routeKey) ?? -Infinity) + this.limits.ttlMs
    return nowMs <= expiresAtMs ? expiresAtMs : undefined
  }

  list(nowMs: number): RouteKey[] {
    return [...this.disconnectedAtMs.keys()].filter((routeKey) => this.has(routeKey, nowMs))
  }

  private evict(nowMs: number): void {
    for (const [routeKey, disappearedAtMs] of this.disconnectedAtMs) {
      const isExpired = nowMs - disappearedAtMs > this.limits.ttlMs
      if (!isExpired && this.disconnectedAtMs.size <= this.limits.endpointsMax) return
      this.disconnectedAtMs.delete(routeKey)
      this.onEvict(routeKey, nowMs)
    }
  }
}
