import { type Metric, Registry } from 'prom-client'

interface Sample {
  readonly labels: Readonly<Record<string, string | number>>
  readonly value: number
  readonly metricName?: string
  readonly exemplar?: { readonly timestamp: number } | undefined
}

/** The metrics of one process, as they travel to another one. */
export type MetricValues = readonly {
  readonly name: string
  readonly help: string
  readonly type: string
  /** How values with equal labels become one: `sum`, `first`, `max`, … */
  readonly aggregator: string
  readonly values: readonly Sample[]
}[]

/** The kinds whose values only grow: what a process counted remains when it has ended. */
const COUNTED: ReadonlySet<string> = new Set(['counter', 'histogram'])

/** Limits of each process, and what is held against them: the fullest process is shown. */
const PER_PROCESS: ReadonlySet<string> = new Set([
  'nodejs_heap_size_used_bytes',
  'piko_heap_limit_bytes',
  'process_open_fds',
  'process_max_fds',
])

/** Its rate is a share of one process, so it grows as that of the busiest one does. */
const BUSY_SECONDS = 'piko_event_loop_busy_seconds_total'

/** The metrics of a program with several processes as one: counters never fall. */
export class MergedMetrics {
  private readonly read: () => Promise<ReadonlyMap<string, MetricValues>>
  /** What each process reported last. */
  private readonly last = new Map<string, MetricValues>()
  /** For each read in flight, the processes that have ended since it began. */
  private readonly reads = new Set<Set<string>>()
  /** What ended processes have counted. */
  private ended: MetricValues = []
  /** The busy seconds of each process at the last scrape; '' is this one. */
  private readonly busyOf = new Map<string, number>()
  private busySeconds = 0

  /** `read` asks the other processes, each by its id. One that is missing counts as before. */
  constructor(read: () => Promise<ReadonlyMap<string, MetricValues>>) {
    this.read = read
  }

  /** All metrics. Where `own` has a metric as well, it decides how values are merged. */
  async registry(own: MetricValues): Promise<Registry> {
    await this.update()
    this.addBusiest([['', own], ...this.last])
    const busy = [{ labels: {}, value: this.busySeconds }]
    const registry = new Registry()
    for (const metric of merged([own, ...this.last.values(), this.ended])) {
      const shown = metric.name === BUSY_SECONDS ? { ...metric, values: busy } : metric
      // The registry uses `name` and `get` only, but its type demands the library's classes.
      registry.registerMetric({ ...shown, get: () => shown } as unknown as Metric)
    }
    return registry
  }

  /** Reads what all processes have counted, before one of them ends in order. */
  async update(): Promise<void> {
    const ended = new Set<string>()
    this.reads.add(ended)
    const all = await this.read().finally(() => this.reads.delete(ended))
    for (const [id, values] of all) if (!ended.has(id)) this.last.set(id, values)
  }

  /** A process has ended: what it reported last still counts. */
  processEnded(id: string): void {
    const counted = this.last.get(id)?.filter(({ type }) => COUNTED.has(type)) ?? []
    this.ended = merged([this.ended, counted])
    this.last.delete(id)
    this.busyOf.delete(id)
    for (const ended of this.reads) ended.add(id)
  }

  private addBusiest(processes: readonly (readonly [string, MetricValues])[]): void {
    let most = 0
    for (const [id, metrics] of processes) {
      const seconds = metrics.find(({ name }) => name === BUSY_SECONDS)?.values[0]?.value ?? 0
      const before = this.busyOf.get(id) ?? 0
      most = Math.max(most, seconds - before)
      this.busyOf.set(id, Math.max(seconds, before))
    }
    this.busySeconds += most
  }
}

export async function valuesOf(registry: Registry): Promise<MetricValues> {
  // The library declares the type as a number, and writes it as text.
  return (await registry.getMetricsAsJSON()) as unknown as MetricValues
}

function merged(processes: readonly MetricValues[]): MetricValues {
  const metrics = grouped(processes.flat(), ({ name }) => name)
  return Array.from(metrics, (same) => {
    const [first] = same
    const aggregator = PER_PROCESS.has(first.name) ? 'max' : first.aggregator
    const samples = same.flatMap(({ values }) => values)
    const series = grouped(samples, ({ metricName, labels }) =>
      JSON.stringify([metricName, labels]),
    )
    return { ...first, values: series.map((one) => mergedSample(one, aggregator)) }
  })
}

/** It has the newest exemplar of any process. */
function mergedSample(samples: readonly [Sample, ...Sample[]], aggregator: string): Sample {
  const [exemplar] = samples
    .flatMap((sample) => sample.exemplar ?? [])
    .toSorted((a, b) => b.timestamp - a.timestamp)
  const values = samples.map(({ value }) => value)
  const sum = values.reduce((total, value) => total + value, 0)
  const results: Readonly<Record<string, number>> = {
    sum,
    average: sum / values.length,
    min: Math.min(...values),
    max: Math.max(...values),
  }
  // `first`, and `omit`: prom-client marks the start of the process so, and this one's is meant.
  return { ...samples[0], value: results[aggregator] ?? samples[0].value, exemplar }
}

function grouped<Item>(items: readonly Item[], keyOf: (item: Item) => string): [Item, ...Item[]][] {
  const groups = new Map<string, [Item, ...Item[]]>()
  for (const item of items) {
    const key = keyOf(item)
    if (groups.get(key)?.push(item) === undefined) groups.set(key, [item])
  }
  return [...groups.values()]
}
