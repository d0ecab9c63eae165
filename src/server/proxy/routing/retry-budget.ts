import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { Counter } from '#io/metrics/counter.ts'
import type { Metrics } from '#io/metrics/metrics.ts'
import { BoundedMap } from '#std/bounded-map.ts'
import type { ShareEndpoints } from '../../ingress/access/share-endpoints.ts'

/** The long-run ratio of retries to requests, so retries add at most 20% load. */
const RETRY_RATIO = 0.2

/**
 * The maximum number of retries that an endpoint can accumulate. It is roughly the number of
 * requests in flight to a node when that node fails.
 */
export const RETRY_TOKENS_MAX = 1_000

/**
 * The maximum number of endpoints whose retry balance is tracked. Beyond that, the oldest entry is
 * evicted.
 */
export const ENDPOINTS_MAX = 10_000

/**
 * A retry budget: each request earns a fraction of a retry, and each retry costs one. The saved
 * balance covers a short burst of failures. In a long outage, retries stay a fraction of the
 * requests instead of multiplying them. Each endpoint has its own balance, so a failing endpoint
 * cannot starve the others. No clock is needed.
 */
export class RetryBudget {
  private readonly sentCounter: Counter
  private readonly deniedCounter: Counter
  private readonly shareDeniedCounter: Counter
  private readonly shares: Pick<ShareEndpoints, 'has'>
  /**
   * Each endpoint's remaining retries. Endpoints at the full balance (RETRY_TOKENS_MAX) have no
   * entry.
   */
  private readonly balances = new BoundedMap<RouteKey, number>(ENDPOINTS_MAX)

  constructor(metrics: Metrics, shares: Pick<ShareEndpoints, 'has'>) {
    const retryCounters = metrics.counterFamily(
      'piko_proxy_retries_total',
      'Retries of failed requests on another upstream, by result: sent, or denied by the ' +
        'retry budget.',
      ['result'],
    )
    this.sentCounter = retryCounters.withLabels('sent')
    this.deniedCounter = retryCounters.withLabels('denied')
    this.shareDeniedCounter = metrics.counter(
      'piko_proxy_share_retries_denied_total',
      'Retries of requests to shares that the retry budget denied.',
    )
    this.shares = shares
  }

  /** The number of retries sent. */
  get sentCount(): number {
    return this.sentCounter.value
  }

  /** Adds credit to the endpoint's retry budget. Called for each new request. */
  deposit(routeKey: RouteKey): void {
    const balance = this.balances.size === 0 ? undefined : this.balances.get(routeKey)
    if (balance === undefined) return
    if (balance + RETRY_RATIO >= RETRY_TOKENS_MAX) this.balances.delete(routeKey)
    else this.balances.set(routeKey, balance + RETRY_RATIO)
  }

  /**
   * Withdraws one retry from the endpoint's retry budget. Returns false if the budget is exhausted.
   */
  tryWithdraw(routeKey: RouteKey): boolean {
    const balance = this.balances.get(routeKey) ?? RETRY_TOKENS_MAX
    if (balance < 1) {
      this.deniedCounter.inc()
      if (this.shares.has(routeKey)) this.shareDeniedCounter.inc()
      return false
    }
    this.balances.set(routeKey, balance - 1)
    this.sentCounter.inc()
    return true
  }
}
