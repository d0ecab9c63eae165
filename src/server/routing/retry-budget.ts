import type { RouteKey } from '../../cluster/route-key.ts'
import type { Counter } from '../../metrics/counter.ts'
import type { Metrics } from '../../metrics/metrics.ts'
import { BoundedMap } from '../../std/bounded-map.ts'

/** Retries per request in the long run: they add at most a fifth to the load. */
const SHARE = 0.2

/** The most retries that are saved up: as many as are commonly in flight to a node that dies. */
export const SAVED_MAX = 1_000

/** Beyond so many endpoints that have spent retries, the one that began first is forgotten. */
export const ENDPOINTS_MAX = 10_000

/**
 * Limits the load that retries add: each request earns a share of a retry, each retry costs one. A
 * short burst of failures is covered by the saved retries; in a long outage retries stay a fraction
 * of the requests instead of multiplying them. Each endpoint has its own account, so that one that
 * fails cannot spend what others need. Needs no clock.
 */
export class RetryAllowance {
  private readonly sent: Counter
  private readonly denied: Counter
  /** Only of endpoints that have less than SAVED_MAX. */
  private readonly saved = new BoundedMap<RouteKey, number>(ENDPOINTS_MAX)

  constructor(metrics: Metrics) {
    const total = metrics.counterFamily(
      'piko_proxy_retries_total',
      'Requests that were to be sent to another upstream after one failed.',
      ['result'],
    )
    this.sent = total.with('sent')
    this.denied = total.with('denied')
  }

  /** Requests that were sent once more. */
  get sentCount(): number {
    return this.sent.value
  }

  /** A request has arrived. */
  earn(routeKey: RouteKey): void {
    const saved = this.saved.size === 0 ? undefined : this.saved.get(routeKey)
    if (saved === undefined) return
    if (saved + SHARE >= SAVED_MAX) this.saved.delete(routeKey)
    else this.saved.set(routeKey, saved + SHARE)
  }

  /** Whether a request may be sent once more. */
  grant(routeKey: RouteKey): boolean {
    const saved = this.saved.get(routeKey) ?? SAVED_MAX
    if (saved < 1) {
      this.denied.inc()
      return false
    }
    this.saved.set(routeKey, saved - 1)
    this.sent.inc()
    return true
  }
}
