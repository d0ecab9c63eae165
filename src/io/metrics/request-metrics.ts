import { METHODS } from 'node:http'
import type { Counter } from './counter.ts'
import type { Family } from './family.ts'
import { type Histogram, LATENCY_BUCKETS, SIZE_BUCKETS } from './histogram.ts'
import type { Metrics } from './metrics.ts'

/** The measurements of a finished request. */
export interface CountedRequest {
  readonly method: string
  readonly status: number
  readonly durationMs: number
  /** The request size, including head and body. */
  readonly requestBytes: number
  /** The response body size. */
  readonly responseBytes: number
  /** The trace id, if the request was traced. */
  readonly traceId?: string | undefined
}

const KNOWN_METHODS: ReadonlySet<string> = new Set(METHODS)

/** The label for all unknown methods. Otherwise every made-up method would add new time series. */
const OTHER_METHOD = 'other'

interface MetricFamilies {
  readonly inFlight: Family<InFlightGauge>
  readonly requests: Family<Counter>
  readonly latency: Family<Histogram>
  readonly requestSize: Family<Histogram>
  readonly responseSize: Family<Histogram>
}

/** The metrics for one combination of method and status. */
interface StatusMetrics {
  readonly requests: Counter
  readonly latency: Histogram
}

/** A gauge of in-flight requests. */
class InFlightGauge {
  value = 0
}

/**
 * The five metrics for the requests that a program proxies. Names and buckets match the Go Piko's.
 * The proxy has one set of series; the agent has one set per endpoint.
 */
export class RequestMetrics {
  private readonly families: MetricFamilies

  /**
   * `prefix` is the metric name prefix, `piko_proxy` or `piko_agent`. `scopeNames` are the label
   * names that all of the metrics have.
   */
  constructor(metrics: Metrics, prefix: string, scopeNames: readonly string[] = []) {
    const statusLabelNames = [...scopeNames, 'status', 'method']
    const sizeOptions = { labelNames: scopeNames, bounds: SIZE_BUCKETS }
    this.families = {
      inFlight: metrics.gaugeFamily(
        `${prefix}_requests_in_flight`,
        'Requests currently in flight.',
        {
          labelNames: scopeNames,
          createChild: () => new InFlightGauge(),
        },
      ),
      requests: metrics.counterFamily(
        `${prefix}_requests_total`,
        'Total requests.',
        statusLabelNames,
      ),
      latency: metrics.histogramFamily(
        `${prefix}_request_latency_seconds`,
        'Request latency, up to the last byte of the response.',
        { labelNames: statusLabelNames, bounds: LATENCY_BUCKETS },
      ),
      requestSize: metrics.histogramFamily(
        `${prefix}_request_size_bytes`,
        'Request size, including headers and body.',
        sizeOptions,
      ),
      responseSize: metrics.histogramFamily(
        `${prefix}_response_size_bytes`,
        'Response body size.',
        sizeOptions,
      ),
    }
  }

  /** Returns the request counters for these label values. */
  scope(...labels: readonly string[]): RequestCounters {
    return new RequestCounters(this.families, labels)
  }
}

/** Records the request metrics for one combination of label values. */
export class RequestCounters {
  private readonly families: MetricFamilies
  private readonly labels: readonly string[]
  /**
   * The metrics by method and then by status. The maps are nested so that a lookup allocates no key
   * string.
   */
  private readonly metricsByMethod = new Map<string, Map<number, StatusMetrics>>()
  private readonly inFlight: InFlightGauge
  private readonly requestSize: Histogram
  private readonly responseSize: Histogram

  constructor(families: MetricFamilies, labels: readonly string[]) {
    this.families = families
    this.labels = labels
    this.inFlight = families.inFlight.withLabels(...labels)
    this.requestSize = families.requestSize.withLabels(...labels)
    this.responseSize = families.responseSize.withLabels(...labels)
  }

  recordStarted(): void {
    this.inFlight.value += 1
  }

  /**
   * Decrements the in-flight gauge without counting a request. Used when an exchange turns out not
   * to be an HTTP request.
   */
  undoRecordStarted(): void {
    this.inFlight.value -= 1
  }

  recordFinished(request: CountedRequest): void {
    const { requests, latency } = this.getStatusMetrics(request.method, request.status)
    this.inFlight.value -= 1
    requests.inc()
    latency.observe(request.durationMs / 1_000, request.traceId)
    this.requestSize.observe(request.requestBytes)
    this.responseSize.observe(request.responseBytes)
  }

  private getStatusMetrics(method: string, status: number): StatusMetrics {
    const label = KNOWN_METHODS.has(method) ? method : OTHER_METHOD
    let byStatus = this.metricsByMethod.get(label)
    if (byStatus === undefined) this.metricsByMethod.set(label, (byStatus = new Map()))
    let statusMetrics = byStatus.get(status)
    if (statusMetrics === undefined) {
      const labels = [...this.labels, String(status), label]
      const { requests, latency } = this.families
      statusMetrics = {
        requests: requests.withLabels(...labels),
        latency: latency.withLabels(...labels),
      }
      byStatus.set(status, statusMetrics)
    }
    return statusMetrics
  }
}
