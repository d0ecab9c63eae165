import { AggregatorRegistry, type Registry } from 'prom-client'

/** The metrics of one process, as they travel to another one. */
export type MetricValues = readonly {
  readonly name: string
  readonly help: string
  readonly type: string
  /** How values with equal labels become one: `sum`, `first`, `max`, … */
  readonly aggregator: string
  readonly values: readonly unknown[]
}[]

/** The kinds whose values only grow: what a process counted remains when it has ended. */
const COUNTED: ReadonlySet<string> = new Set(['counter', 'histogram'])

/** The metrics of a program with several processes as one: counters never fall. */
export class MergedMetrics {
  private readonly read: () => Promise<ReadonlyMap<string, MetricValues>>
  /** The last report of each process. */
  private last: ReadonlyMap<string, MetricValues> = new Map()
  /** The counts of processes that have ended. */
  private ended: MetricValues = []

  /** `read` asks the other processes, each by its id. */
  constructor(read: () => Promise<ReadonlyMap<string, MetricValues>>) {
    this.read = read
  }

  /** All metrics. Where `own` has a metric as well, it decides how values are merged. */
  async registry(own: MetricValues): Promise<Registry> {
    this.last = await this.read()
    return merged([own.map(kept), ...this.last.values(), this.ended])
  }

  /** Reads what all processes have counted, before one of them ends in order. */
  async update(): Promise<void> {
    this.last = await this.read()
  }

  /** A process has ended: what it reported last still counts. */
  async processEnded(id: string): Promise<void> {
    const last = this.last.get(id)
    this.last = new Map([...this.last].filter(([other]) => other !== id))
    const counted = last?.filter(({ type }) => COUNTED.has(type)) ?? []
    this.ended = await valuesOf(merged([this.ended, counted]))
  }
}

export async function valuesOf(registry: Registry): Promise<MetricValues> {
  // The library declares the type as a number, and writes it as text.
  return (await registry.getMetricsAsJSON()) as unknown as MetricValues
}

/** prom-client leaves some metrics out, such as the start of the process: this one's is meant. */
function kept(metric: MetricValues[number]): MetricValues[number] {
  return metric.aggregator === 'omit' ? { ...metric, aggregator: 'first' } : metric
}

function merged(processes: readonly MetricValues[]): Registry {
  return AggregatorRegistry.aggregate([...processes])
}
