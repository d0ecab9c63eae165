import { assert } from '../std/assert.ts'
import type { RouteKey } from './route-key.ts'

export interface DisappearedBounds {
  /** How long an endpoint is remembered after its last upstream disconnected. */
  readonly rememberMs: number
  readonly endpointsMax: number
}

/**
 * Endpoints whose last upstream disconnected moments ago. Requests for them wait briefly, because
 * in a rolling restart the upstream reconnects to another node. Requests for other endpoints do not
 * wait.
 */
export class DisappearedEndpoints {
  private readonly bounds: DisappearedBounds
  private readonly forgot: (routeKey: RouteKey) => void
  /** The time of each disconnect, oldest first. */
  private readonly since = new Map<RouteKey, number>()

  /** `forgot` is called for each endpoint that is no longer remembered and did not reappear. */
  constructor(bounds: DisappearedBounds, forgot: (routeKey: RouteKey) => void = () => {}) {
    assert(bounds.endpointsMax > 0, 'a memory without room remembers nothing')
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
