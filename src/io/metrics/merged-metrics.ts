import { groupBy } from '#std/group-by.ts'
import { type Metric, Registry } from 'prom-client'

interface Sample {
  readonly labels: Readonly<Record<string, string | number>>
  readonly value: number
  readonly metricName?: string
  readonly exemplar?: { readonly timestamp: number } | undefined
}

/** A snapshot of one process's metrics, in the form sent between processes. */
export type MetricValues = readonly {
  readonly name: string
  readonly help: string
  readonly type: string
  /** How to merge samples with the same labels: `sum`, `first`, `max` and so on. */
  readonly aggregator: string
  readonly values: readonly Sample[]
}[]

/** Cumulative metric types, whose values must be kept after a process exits. */
const CUMULATIVE_TYPES: ReadonlySet<string> = new Set(['counter', 'histogram'])

/**
 * Metrics for per-process limits and their usage. They are merged by taking the maximum across
 * processes rather than the sum.
 */
const PER_PROCESS_METRICS: ReadonlySet<string> = new Set([
  'nodejs_heap_size_used_bytes',
  'piko_heap_limit_bytes',
  'process_open_fds',
  'process_max_fds',
])

/**
 * The event loop busy-time counter. Its rate is read as a utilization from 0 to 1, so it cannot be
 * summed across processes. Each scrape adds only the increase of the busiest process.
 */
const BUSY_SECONDS_METRIC = 'piko_event_loop_busy_seconds_total'

/** Merges the metrics of a program's processes into one set, in which counters never decrease. */
export class MergedMetrics {
  private readonly read: () => Promise<ReadonlyMap<string, MetricValues>>
  private readonly isObsolete: (labels: Sample['labels']) => boolean
  /** Each process's latest snapshot. */
  private readonly snapshots = new Map<string, MetricValues>()
  /**
   * For each snapshot request in flight, the ids of the processes that have exited since it
   * started.
   */
  private readonly exitedIdsByRead = new Set<Set<string>>()
  /** The accumulated totals of processes that have exited. */
  private exitedTotals: MetricValues = []
  /** Each process's busy seconds at the last scrape. The key '' is this process. */
  private readonly busySecondsByProcess = new Map<string, number>()
  private busySeconds = 0

  /**
   * `read` fetches the other processes' snapshots by id. A process missing from the result keeps
   * its previous values. `isObsolete` selects the series to drop from the totals of exited
   * processes, which can no longer remove a series themselves.
   */
  constructor(read: MergedMetrics['read'], isObsolete: MergedMetrics['isObsolete'] = () => false) {
    this.read = read
    this.isObsolete = isObsolete
  }

  /**
   * Returns a registry with the metrics of all processes merged. If a metric exists in this process
   * (`localValues`), its local definition selects the merge function, such as sum or max.
   */
  async registry(localValues: MetricValues): Promise<Registry> {
    await this.update()
    this.advanceBusySeconds([['', localValues], ...this.snapshots])
    const busySamples = [{ labels: {}, value: this.busySeconds }]
    const registry = new Registry()
    for (const metric of mergeSnapshots([
      localValues,
      ...this.snapshots.values(),
      this.exitedTotals,
    ])) {
      const exportedMetric =
        metric.name === BUSY_SECONDS_METRIC ? { ...metric, values: busySamples } : metric
      // The registry only uses `name` and `get`, but its type requires the library's metric
      // classes.
      registry.registerMetric({ ...exportedMetric, get: () => exportedMetric } as unknown as Metric)
    }
    return registry
  }

  /**
   * Fetches a new snapshot from every process. Also call this before a process exits gracefully.
   */
  async update(): Promise<void> {
    const exitedIds = new Set<string>()
    this.exitedIdsByRead.add(exitedIds)
    const latestSnapshots = await this.read().finally(() => this.exitedIdsByRead.delete(exitedIds))
    for (const [id, values] of latestSnapshots)
      if (!exitedIds.has(id)) this.snapshots.set(id, values)
    this.exitedTotals = this.exitedTotals.map((metric) => ({
      ...metric,
      values: metric.values.filter(({ labels }) => !this.isObsolete(labels)),
    }))
  }

  /** Records that a process has exited. Its last reported counts remain in the totals. */
  onProcessExited(id: string): void {
    const cumulativeMetrics =
      this.snapshots.get(id)?.filter(({ type }) => CUMULATIVE_TYPES.has(type)) ?? []
    this.exitedTotals = mergeSnapshots([this.exitedTotals, cumulativeMetrics])
    this.snapshots.delete(id)
    this.busySecondsByProcess.delete(id)
    for (const exitedIds of this.exitedIdsByRead) exitedIds.add(id)
  }

  private advanceBusySeconds(processes: readonly (readonly [string, MetricValues])[]): void {
    let maxIncrease = 0
    for (const [id, metrics] of processes) {
      const seconds =
        metrics.find(({ name }) => name === BUSY_SECONDS_METRIC)?.values[0]?.value ?? 0
      const previousSeconds = this.busySecondsByProcess.get(id) ?? 0
      maxIncrease = Math.max(maxIncrease, seconds - previousSeconds)
      this.busySecondsByProcess.set(id, Math.max(seconds, previousSeconds))
    }
    this.busySeconds += maxIncrease
  }
}

export async function snapshotRegistry(registry: Registry): Promise<MetricValues> {
  // The library declares `type` as a number, but it is a string at run time.
  return (await registry.getMetricsAsJSON()) as unknown as MetricValues
}

function mergeSnapshots(snapshots: readonly MetricValues[]): MetricValues {
  const metrics = groupBy(snapshots.flat(), ({ name }) => name)
  return Array.from(metrics.values(), (group) => {
    const [first] = group
    const aggregator = PER_PROCESS_METRICS.has(first.name) ? 'max' : first.aggregator
    const samples = group.flatMap(({ values }) => values)
    const series = groupBy(samples, ({ metricName, labels }) =>
      JSON.stringify([metricName, labels]),
    )
    return {
      ...first,
      values: Array.from(series.values(), (seriesSamples) =>
        mergeSamples(seriesSamples, aggregator),
      ),
    }
  })
}

/** Merges the samples of one series, keeping the newest exemplar from any process. */
function mergeSamples(samples: readonly [Sample, ...Sample[]], aggregator: string): Sample {
  const [exemplar] = samples
    .flatMap((sample) => sample.exemplar ?? [])
    .toSorted((a, b) => b.timestamp - a.timestamp)
  const values = samples.map(({ value }) => value)
  const sum = values.reduce((total, value) => total + value, 0)
  const valuesByAggregator: Readonly<Record<string, number>> = {
    sum,
    average: sum / values.length,
    min: Math.min(...values),
    max: Math.max(...values),
  }
  // For `first` and `omit`, use the first sample. prom-client marks the process start time `omit`,
  // and the local process's value is the one we want.
  return { ...samples[0], value: valuesByAggregator[aggregator] ?? samples[0].value, exemplar }
}
