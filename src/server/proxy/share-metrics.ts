import type { Counter } from '#io/metrics/counter.ts'
import type { Metrics } from '#io/metrics/metrics.ts'
import type { ErrorCause } from '#io/net/http/local-reply.ts'
import { OWNER_CAUSES } from './request-outcome.ts'
import type { Outcome } from './routing/client-exchange.ts'

/** Counts the part of the proxy's requests and errors that the alerts subtract: that of shares. */
export class ShareMetrics {
  private readonly requests: Counter
  private readonly errors: ReadonlyMap<ErrorCause, Counter>

  constructor(metrics: Metrics) {
    this.requests = metrics.counter(
      'piko_proxy_share_requests_total',
      'Requests to shares, except those that failed because of Piko.',
    )
    const errors = metrics.counterFamily(
      'piko_proxy_share_errors_total',
      "Requests that failed because of a share's service or machine, by reason.",
      ['reason'],
    )
    this.errors = new Map(OWNER_CAUSES.map((cause) => [cause, errors.withLabels(cause)]))
  }

  /** Records a finished request to a share. Returns true if its error is the owner's. */
  record({ cause, reply }: Outcome): boolean {
    if (cause === 'relay' || reply?.isNodeFailure === true) return false
    const errors = cause && this.errors.get(cause)
    this.requests.inc()
    errors?.inc()
    return errors !== undefined
  }
}
