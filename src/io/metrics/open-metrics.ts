import { type Metric, Registry } from 'prom-client'

/** An OpenMetrics exemplar: a recently traced request that fell into a histogram bucket. */
export interface Exemplar {
  readonly traceId: string
  readonly value: number
  /** When the request was observed, as Unix time in seconds. */
  readonly timestampSeconds: number
}

/** The part of a prom-client metric that a scrape uses. */
interface RegisteredMetric {
  get(): Promise<MetricSnapshot> | MetricSnapshot
}

interface MetricSnapshot {
  readonly name: string
  readonly help: string
  readonly type: string
  readonly aggregator: string
  readonly values: readonly unknown[]
}

const TOTAL_SUFFIX = /_total$/

export const OPEN_METRICS_TYPE = Registry.OPENMETRICS_CONTENT_TYPE

/**
 * Renders `registry` in the OpenMetrics format, which supports exemplars. Works on copies of the
 * metrics, because prom-client renames counters in place for this format, which would break later
 * scrapes in the Prometheus text format.
 */
export async function openMetricsText(registry: Registry): Promise<string> {
  const openMetricsRegistry = new Registry<typeof OPEN_METRICS_TYPE>()
  openMetricsRegistry.setContentType(OPEN_METRICS_TYPE)
  const registeredMetrics = registry.getMetricsAsArray() as unknown as readonly RegisteredMetric[]
  for (const metric of registeredMetrics) {
    const snapshot = await metric.get()
    const name =
      snapshot.type === 'counter' ? snapshot.name.replace(TOTAL_SUFFIX, '') : snapshot.name
    const copy = { ...snapshot, name, get: () => ({ ...snapshot, name }) }
    openMetricsRegistry.registerMetric(copy as unknown as Metric)
  }
  return openMetricsRegistry.metrics()
}
