import type { Counter } from '../../metrics/counter.ts'
import type { Metrics } from '../../metrics/metrics.ts'

/** Retries per request in the long run: they add at most a fifth to the load. */
const SHARE = 0.2

/** The most retries that are saved up: as many as are commonly in flight to a node that dies. */
export const SAVED_MAX = 1_000

/**
 * Limits the load that retries add: each request earns a share of a retry, each retry costs one. A
 * short burst of failures is covered by the saved retries; in a long outage retries stay a fraction
 * of the requests instead of multiplying them. Needs no clock.
 */
export class RetryAllowance {
  private readonly sent: Counter
  private readonly denied: Counter
  private saved = SAVED_MAX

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
  earn(): void {
    this.saved = Math.min(SAVED_MAX, this.saved + SHARE)
  }

  /** Whether a request may be sent once more. */
  grant(): boolean {
    if (this.saved < 1) {
      this.denied.inc()
      return false
    }
    this.saved -= 1
    this.sent.inc()
    return true
  }
}
