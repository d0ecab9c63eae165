import { assert } from '../std/assert.ts'
import type { RouteKey } from './route-key.ts'

export interface DisappearedBounds {
  /** How long an endpoint is tracked after its last upstream disconnects. */
  readonly rememberMs: number
  readonly endpointsMax: number
}

/**
 * Tracks endpoints whose last upstream disconnected recently. Requests for these endpoints wait
 * briefly, because during a rolling restart the upstream reconnects to another node. Requests for
 * other endpoints without upstreams do not wait.
 */
export class DisappearedEndpoints {
  private readonly bounds: DisappearedBounds
  private readonly forgot: (routeKey: RouteKey) => void
  /** When each endpoint lost its last upstream, oldest first. */
  private readonly since = new Map<RouteKey, number>()

  /** `onEvict` is called for each endpoint that is evicted without having reappeared. */
  constructor(bounds: DisappearedBounds, forgot: (routeKey: RouteKey) => void = () => {}) {
    assert(bounds.endpointsMax > 0, 'endpointsMax must be positive')
    this.bounds = bounds
    this.forgot = forgot
  }

  get size(): number {
    return this.since.size
  }

  disappeared(routeKey: RouteKey, nowMs: number): void {
    this.since.delete(routeKey)
    this.since.set(routeKey, nowMs)
    this.dropOld(nowMs)
  }

  appeared(routeKey: RouteKey): void {
    this.since.delete(routeKey)
  }

  has(routeKey: RouteKey, nowMs: number): boolean {
    const since = this.since.get(routeKey)
    return since !== undefined && nowMs - since <= this.bounds.rememberMs
  }

  private dropOld(nowMs: number): void {
    for (const [routeKey, since] of this.since) {
      const isOld = nowMs - since > this.bounds.rememberMs
      if (!isOld && this.since.size <= this.bounds.endpointsMax) return
      this.since.delete(routeKey)
      this.forgot(routeKey)
    }
  }
}
