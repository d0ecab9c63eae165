import { performance } from 'node:perf_hooks'
import { getHeapStatistics } from 'node:v8'
import { collectDefaultMetrics, type Metric, register, Registry } from 'prom-client'
import { buildInfo } from '../release/build-info.ts'
import { Counter } from './counter.ts'
import { replaceDelayGauges } from './event-loop-delay.ts'
import { Family } from './family.ts'
import { Histogram } from './histogram.ts'
import { type MergedMetrics, type MetricValues, snapshotRegistry } from './merged-metrics.ts'
import { type Exemplar, OPEN_METRICS_TYPE, openMetricsText } from './open-metrics.ts'

interface Sample {
  readonly labels: Readonly<Record<string, string | number>>
  readonly value: number
  readonly metricName?: string
  readonly exemplar?: object | undefined
}

interface MetricDescriptor {
  readonly name: string
  readonly help: string
  readonly type: string
  /** How to merge values across processes. */
  readonly aggregator?: string
}

/** The body and content type of a scrape response. */
export interface Exposition {
  readonly contentType: string
  readonly text: string
}

/** The outcome of the last configuration reload. */
export interface ReloadState {
  readonly lastReloadSucceeded: boolean
  /** When the configuration was last loaded successfully, as Unix time in ms. */
  readonly lastSuccessMs: number
}

/** The value of a gauge at scrape time: one number, or one sample per combination of labels. */
export type GaugeReading = number | readonly Sample[]

export interface WatchedQueue {
  readonly size: number
  getWaitMs(nowMs: number): number
}

/**
 * A program's metrics registry. Recording only updates plain numbers; names, labels and text are
 * assembled at scrape time.
 */
export class Metrics {
  private readonly registry = new Registry()
  private readonly queueListers = new Map<string, () => readonly WatchedQueue[]>()
  private hasExemplars = false
  private mergedMetrics: MergedMetrics | undefined

  /** Adds process metrics: build info, memory, CPU, event loop and garbage collection. */
  withProcessMetrics(): this {
    for (const metric of getProcessCollectors()) this.registry.registerMetric(metric)
    const { version, commit = '' } = buildInfo()
    const labels = { version, commit, node_version: process.version }
    this.gauge(
      'piko_build_info',
      'Always 1; the labels give the Piko version, the commit and the Node.js version.',
      () => [{ labels, value: 1 }],
      'first',
    )
    this.counterFunc(
      'piko_event_loop_busy_seconds_total',
      'Time the event loop spent busy; its rate is 1 when the process is saturated.',
      () => performance.eventLoopUtilization().active / 1_000,
    )
    this.gauge(
      'piko_heap_limit_bytes',
      'Heap size at which the process runs out of memory and exits.',
      () => getHeapStatistics().heap_size_limit,
    )
    return this
  }

  /**
   * Serves the OpenMetrics format to scrapers that accept it, with trace exemplars on latency
   * buckets.
   */
  withExemplars(): this {
    this.hasExemplars = true
    return this
  }

  /** Includes the metrics of the program's other processes in every scrape. */
  withProcesses(mergedMetrics: MergedMetrics): this {
    this.mergedMetrics = mergedMetrics
    return this
  }

  /** Adds a counter of lost log lines, so that a full disk does not go unnoticed. */
  withLog(log: { readonly lostLines?: number }): this {
    this.counterFunc(
      'piko_log_lines_lost_total',
      'Log lines that could not be written because the disk is full or the reader has stalled.',
      () => log.lostLines ?? 0,
    )
    return this
  }

  /**
   * Adds gauges for whether the last configuration reload succeeded, and the time of the last
   * success.
   */
  withReload(reloadState: ReloadState): this {
    this.gauge(
      'piko_config_last_reload_successful',
      'Whether the last configuration reload succeeded (1) or failed (0).',
      () => Number(reloadState.lastReloadSucceeded),
    )
    this.gauge(
      'piko_config_last_reload_success_timestamp_seconds',
      'Unix time at which the active configuration was loaded.',
      () => reloadState.lastSuccessMs / 1_000,
    )
    return this
  }

  counter(name: string, help: string): Counter {
    const counter = new Counter()
    this.register({ name, help, type: 'counter' }, () => [{ labels: {}, value: counter.value }])
    return counter
  }

  /** Registers a counter whose value comes from `read` at scrape time. */
  counterFunc(name: string, help: string, read: () => number): void {
    this.register({ name, help, type: 'counter' }, () => [{ labels: {}, value: read() }])
  }

  counterFamily(name: string, help: string, labelNames: readonly string[]): Family<Counter> {
    return this.customCounterFamily(name, help, { labelNames, createChild: () => new Counter() })
  }

  /** Registers a labeled counter whose child metrics supply their own `value`. */
  customCounterFamily<Member extends { readonly value: number }>(
    name: string,
    help: string,
    { labelNames, createChild }: { labelNames: readonly string[]; createChild: () => Member },
  ): Family<Member> {
    return this.valueFamily(name, help, 'counter', new Family(labelNames, createChild))
  }

  histogramFamily(
    name: string,
    help: string,
    { labelNames, bounds }: { labelNames: readonly string[]; bounds: readonly number[] },
  ): Family<Histogram> {
    const family = new Family(labelNames, () => new Histogram(bounds))
    this.register({ name, help, type: 'histogram' }, () =>
      Array.from(family.entries()).flatMap(({ labels, member }) =>
        toHistogramSamples(name, labels, member),
      ),
    )
    return family
  }

  /** Registers a labeled gauge whose child metrics supply their own `value`. */
  gaugeFamily<Member extends { readonly value: number }>(
    name: string,
    help: string,
    { labelNames, createChild }: { labelNames: readonly string[]; createChild: () => Member },
  ): Family<Member> {
    return this.valueFamily(name, help, 'gauge', new Family(labelNames, createChild))
  }

  /**
   * Registers a gauge that is read at scrape time. `aggregator` selects how to combine values
   * across processes.
   */
  gauge(
    name: string,
    help: string,
    read: () => GaugeReading,
    aggregator: 'sum' | 'first' | 'min' | 'max' = 'sum',
  ): void {
    const readSamples = (): readonly Sample[] => {
      const reading = read()
      return typeof reading === 'number' ? [{ labels: {}, value: reading }] : reading
    }
    this.register({ name, help, type: 'gauge', aggregator }, readSamples)
  }

  /** Reports queues in the overload gauges. The listed queues count as one. */
  watchQueues(name: string, list: () => readonly WatchedQueue[]): void {
    const listers = this.queueListers
    const read = (add: (value: number, queue: WatchedQueue) => number) => (): GaugeReading =>
      Array.from(listers, ([queue, all]) => ({ labels: { queue }, value: all().reduce(add, 0) }))
    if (listers.size === 0) {
      const readLength = read((sum, { size }) => sum + size)
      const readWait = read((max, queue) => Math.max(max, queue.getWaitMs(performance.now()) / 1e3))
      this.gauge('piko_queue_length', 'Connections or requests that are waiting.', readLength)
      this.gauge('piko_queue_wait_seconds', 'How long the oldest item has waited.', readWait, 'max')
    }
    listers.set(name, list)
  }

  /** Renders all metrics in the format requested by the scraper's `Accept` header. */
  async exposition(accept = ''): Promise<Exposition> {
    const registry = (await this.mergedMetrics?.registry(await this.values())) ?? this.registry
    if (this.hasExemplars && accept.includes('application/openmetrics-text')) {
      return { contentType: OPEN_METRICS_TYPE, text: await openMetricsText(registry) }
    }
    return { contentType: registry.contentType, text: await registry.metrics() }
  }

  /** Returns a snapshot of this process's metrics, for another process to merge. */
  async values(): Promise<MetricValues> {
    return snapshotRegistry(this.registry)
  }

  /** Renders all metrics in the Prometheus text format. */
  async text(): Promise<string> {
    return this.registry.metrics()
  }

  private valueFamily<Member extends { readonly value: number }>(
    name: string,
    help: string,
    type: string,
    family: Family<Member>,
  ): Family<Member> {
    this.register({ name, help, type }, () =>
      Array.from(family.entries(), ({ labels, member }) => ({ labels, value: member.value })),
    )
    return family
  }

  private register(
    { name, help, type, aggregator = 'sum' }: MetricDescriptor,
    read: () => readonly Sample[],
  ): void {
    const descriptor = { name, help, type, aggregator }
    const metric = { ...descriptor, get: () => ({ ...descriptor, values: read() }) }
    // The registry only uses `name` and `get`, but its type requires the library's metric classes.
    this.registry.registerMetric(metric as unknown as Metric)
  }
}

/**
 * Returns the library's default process metrics. They start timers and a garbage collection
 * observer that cannot be stopped, so all nodes and agents in one process share a single set, kept
 * in the library's global registry.
 */
function getProcessCollectors(): Metric[] {
  if (register.getMetricsAsArray().length === 0) {
    // The library's event loop sampler cannot be turned off, only slowed down.
    collectDefaultMetrics({ eventLoopMonitoringPrecision: 3_600_000 })
    replaceDelayGauges(register)
  }
  return register.getMetricsAsArray() as unknown as Metric[]
}

/** Converts a histogram to the cumulative series that Prometheus expects. */
function toHistogramSamples(
  name: string,
  labels: Readonly<Record<string, string>>,
  { bounds, counts, sum, exemplars }: Histogram,
): Sample[] {
  let cumulativeCount = 0
  const buckets = Array.from(counts, (count, i) => {
    cumulativeCount += count
    const le = bounds[i] ?? '+Inf'
    const exemplar = toPromExemplar(exemplars[i])
    return {
      labels: { ...labels, le },
      value: cumulativeCount,
      metricName: `${name}_bucket`,
      exemplar,
    }
  })
  return [
    ...buckets,
    { labels, value: sum, metricName: `${name}_sum` },
    { labels, value: cumulativeCount, metricName: `${name}_count` },
  ]
}

/** Converts an exemplar to prom-client's format. */
function toPromExemplar(exemplar: Exemplar | undefined): object | undefined {
  if (exemplar === undefined) return undefined
  const { traceId, value, timestampSeconds } = exemplar
  return { labelSet: { trace_id: traceId }, value, timestamp: timestampSeconds }
}
