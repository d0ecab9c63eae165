import type { RouteKey } from '../../cluster/route-key.ts'

const WAITING_PER_ENDPOINT_MAX = 256
const WAITING_MAX = 4_096

/** Requests for endpoints that disappeared moments ago, waiting for them to come back. */
export class EndpointHolds {
  private readonly waiting = new Map<RouteKey, Set<() => void>>()
  private readonly holdMs: number
  private total = 0

  /** A request waits for `holdMs` at most; 0: none waits. */
  constructor(holdMs: number) {
    this.holdMs = holdMs
  }

  /**
   * Calls `resume` once: when the endpoint came back, or at `untilMs`. Returns that time, which a
   * request that waits for the first time gets here; undefined when it is over, or too many wait.
   */
  add(routeKey: RouteKey, resume: () => void, untilMs?: number): number | undefined {
    const nowMs = performance.now()
    const dueMs = untilMs ?? nowMs + this.holdMs
    const requests = this.waiting.get(routeKey) ?? new Set()
    const isFull = requests.size >= WAITING_PER_ENDPOINT_MAX || this.total >= WAITING_MAX
    if (dueMs <= nowMs || isFull) return undefined
    const timer = setTimeout(() => wake(), dueMs - nowMs)
    const wake = (): void => {
      clearTimeout(timer)
      if (!requests.delete(wake)) return
      this.total -= 1
      if (requests.size === 0) this.waiting.delete(routeKey)
      resume()
    }
    this.waiting.set(routeKey, requests.add(wake))
    this.total += 1
    return dueMs
  }

  /** The endpoint has an upstream again, here or elsewhere. */
  appeared(routeKey: RouteKey): void {
    for (const wake of this.waiting.get(routeKey) ?? []) wake()
  }
}
