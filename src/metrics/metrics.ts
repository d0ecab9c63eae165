import { performance } from 'node:perf_hooks'
import { getHeapStatistics } from 'node:v8'
import { collectDefaultMetrics, type Metric, register, Registry } from 'prom-client'
import { buildInfo } from '../build-info.ts'
import { Counter } from './counter.ts'
import { Family } from './family.ts'
import { Histogram } from './histogram.ts'
import { type MergedMetrics, type MetricValues, valuesOf } from './merged-metrics.ts'
import { type Exemplar, OPEN_METRICS_TYPE, openMetricsText } from './open-metrics.ts'

interface Sample {
  readonly labels: Readonly<Record<string, string | number>>
  readonly value: number
  readonly metricName?: string
  readonly exemplar?: object | undefined
}

interface MetricAbout {
  readonly name: string
  readonly help: string
  readonly type: string
  /** How the values of several processes are merged. */
  readonly aggregator?: string
}

/** The metrics as a scrape gets them. */
export interface Exposition {
  readonly contentType: string
  readonly text: string
}

/** The outcome of the last reload of the configuration. */
export interface ReloadState {
  readonly isLastSuccessful: boolean
  /** Unix time. */
  readonly lastSuccessMs: number
}

/** The value of a gauge at scrape time: one number, or one sample per combination of labels. */
export type GaugeReading = number | readonly Sample[]

/**
 * The metrics of one program. Counting touches plain numbers only; names, labels and text are put
 * together when Prometheus scrapes.
 */
export class Metrics {
  private readonly registry = new Registry()
  private hasExemplars = false
  private processes: MergedMetrics | undefined

  /** Adds the metrics of the process: build, memory, CPU, event loop, garbage collection. */
  withProcessMetrics(): this {
    for (const metric of processCollectors()) this.registry.registerMetric(metric)
    const { version, commit = '' } = buildInfo()
    const labels = { version, commit, node_version: process.version }
    this.gauge(
      'piko_build_info',
      'Always 1; the labels give the version of Piko, its commit and the version of Node.js.',
      () => [{ labels, value: 1 }],
      'first',
    )
    this.counterOf(
      'piko_event_loop_busy_seconds_total',
      'Time that the event loop spent on work; its rate is 1 when the process is saturated.',
      () => performance.eventLoopUtilization().active / 1_000,
    )
    this.gauge(
      'piko_heap_limit_bytes',
      'Size of the heap at which the process runs out of memory and exits.',
      () => getHeapStatistics().heap_size_limit,
    )
    return this
  }

  /**
   * Scrapers that accept the OpenMetrics format get it from now on, with the trace of a request in
   * the buckets of latencies.
   */
  withExemplars(): this {
    this.hasExemplars = true
    return this
  }

  /** Each exposition has the metrics of the program's other processes, too. */
  withProcesses(processes: MergedMetrics): this {
    this.processes = processes
    return this
  }

  /** Adds the count of lost log lines: a full disk must not go unnoticed. */
  withLog(log: { readonly lostLines?: number }): this {
    this.counterOf(
      'piko_log_lines_lost_total',
      'Log lines that could not be written: the disk is full, or the reader does not read.',
      () => log.lostLines ?? 0,
    )
    return this
  }

  /** Adds whether the configuration file that was read last is in force, and since when. */
  withReload(reload: ReloadState): this {
    this.gauge(
      'piko_config_last_reload_successful',
      'Whether the configuration that was read last is in force: 1, else 0.',
      () => Number(reload.isLastSuccessful),
    )
    this.gauge(
      'piko_config_last_reload_success_timestamp_seconds',
      'Unix time at which the configuration in force was read.',
      () => reload.lastSuccessMs / 1_000,
    )
    return this
  }

  counter(name: string, help: string): Counter {
    const counter = new Counter()
    this.register({ name, help, type: 'counter' }, () => [{ labels: {}, value: counter.value }])
    return counter
  }

  /** A counter whose value `read` gives at scrape time. */
  counterOf(name: string, help: string, read: () => number): void {
    this.register({ name, help, type: 'counter' }, () => [{ labels: {}, value: read() }])
  }

  counterFamily(name: string, help: string, labelNames: readonly string[]): Family<Counter> {
    return this.counterFamilyOf(name, help, { labelNames, make: () => new Counter() })
  }

  /** Counters whose members bring their own `value`. */
  counterFamilyOf<Member extends { readonly value: number }>(
    name: string,
    help: string,
    { labelNames, make }: { labelNames: readonly string[]; make: () => Member },
  ): Family<Member> {
    return this.valueFamily(name, help, 'counter', new Family(labelNames, make))
  }

  histogramFamily(
    name: string,
    help: string,
    { labelNames, bounds }: { labelNames: readonly string[]; bounds: readonly number[] },
  ): Family<Histogram> {
    const family = new Family(labelNames, () => new Histogram(bounds))
    this.register({ name, help, type: 'histogram' }, () =>
      Array.from(family.entries()).flatMap(({ labels, member }) => samples(name, labels, member)),
    )
    return family
  }

  /** Gauges whose members bring their own `value`. */
  gaugeFamily<Member extends { readonly value: number }>(
    name: string,
    help: string,
    { labelNames, make }: { labelNames: readonly string[]; make: () => Member },
  ): Family<Member> {
    return this.valueFamily(name, help, 'gauge', new Family(labelNames, make))
  }

  /** `merge`: the value for a program with several processes. */
  gauge(
    name: string,
    help: string,
    read: () => GaugeReading,
    merge: 'sum' | 'first' | 'min' | 'max' = 'sum',
  ): void {
    const readSamples = (): readonly Sample[] => {
      const reading = read()
      return typeof reading === 'number' ? [{ labels: {}, value: reading }] : reading
    }
    this.register({ name, help, type: 'gauge', aggregator: merge }, readSamples)
  }

  /** All metrics in the format that a scraper asks for with its `Accept`. */
  async exposition(accept = ''): Promise<Exposition> {
    const registry = (await this.processes?.registry(await this.values())) ?? this.registry
    if (this.hasExemplars && accept.includes('application/openmetrics-text')) {
      return { contentType: OPEN_METRICS_TYPE, text: await openMetricsText(registry) }
    }
    return { contentType: registry.contentType, text: await registry.metrics() }
  }

  /** The metrics of this process, for another one that merges them. */
  async values(): Promise<MetricValues> {
    return valuesOf(this.registry)
  }

  /** All metrics in Prometheus' text format. */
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
    { name, help, type, aggregator = 'sum' }: MetricAbout,
    read: () => readonly Sample[],
  ): void {
    const about = { name, help, type, aggregator }
    const metric = { ...about, get: () => ({ ...about, values: read() }) }
    // The registry uses `name` and `get` only, but its type demands the library's classes.
    this.registry.registerMetric(metric as unknown as Metric)
  }
}

/**
 * The library's metrics of this process. They start a timer of 10 ms and an observer of the garbage
 * collector, and nothing can stop those. So all nodes and agents in one process share one set,
 * which lives in the library's own registry.
 */
function processCollectors(): Metric[] {
  if (register.getMetricsAsArray().length === 0) collectDefaultMetrics()
  return register.getMetricsAsArray() as unknown as Metric[]
}

/** The cumulative series that Prometheus expects of a histogram. */
function samples(
  name: string,
  labels: Readonly<Record<string, string>>,
  { bounds, counts, sum, exemplars }: Histogram,
): Sample[] {
  let below = 0
  const buckets = Array.from(counts, (count, i) => {
    below += count
    const le = bounds[i] ?? '+Inf'
    const exemplar = exemplarOf(exemplars[i])
    return { labels: { ...labels, le }, value: below, metricName: `${name}_bucket`, exemplar }
  })
  return [
    ...buckets,
    { labels, value: sum, metricName: `${name}_sum` },
    { labels, value: below, metricName: `${name}_count` },
  ]
}

/** In the form that prom-client writes. */
function exemplarOf(exemplar: Exemplar | undefined): object | undefined {
  if (exemplar === undefined) return undefined
  const { traceId, value, timestampSeconds } = exemplar
  return { labelSet: { trace_id: traceId }, value, timestamp: timestampSeconds }
}
