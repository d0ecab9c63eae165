import { type IntervalHistogram, monitorEventLoopDelay } from 'node:perf_hooks'
import { type Aggregator, Gauge, type Registry } from 'prom-client'

/** prom-client's sampling interval. By its convention, every reported delay includes this time. */
const INTERVAL_MS = 10
const UNSCRAPED_INTERVAL_MS = 1_000
const NS_PER_MS = 1e6

const STATISTICS = {
  min: { label: 'Minimum', aggregator: 'min' },
  max: { label: 'Maximum', aggregator: 'max' },
  mean: { label: 'Mean', aggregator: 'average' },
  stddev: { label: 'Standard deviation', aggregator: 'average' },
  p50: { label: 'Median', aggregator: 'average' },
  p90: { label: '90th percentile', aggregator: 'average' },
  p99: { label: '99th percentile', aggregator: 'average' },
} satisfies Record<string, { label: string; aggregator: Aggregator }>

type Statistic = keyof typeof STATISTICS
type DelaysMs = Readonly<Record<Statistic, number>>

/**
 * Samples the event loop delay. Waking up every 10 ms is most of an idle agent's CPU time, and few
 * agents are ever scraped, so the full rate starts only with the first scrape.
 */
class EventLoopDelay {
  private readonly start: typeof startSampling
  private intervalMs = UNSCRAPED_INTERVAL_MS
  private histogram: IntervalHistogram

  constructor(start: typeof startSampling) {
    this.start = start
    this.histogram = start(UNSCRAPED_INTERVAL_MS)
  }

  /** Returns the statistics since the previous call. */
  take(): DelaysMs {
    const delays = summarize(this.histogram, this.intervalMs)
    this.histogram.reset()
    if (this.intervalMs !== INTERVAL_MS) {
      this.histogram.disable()
      this.histogram = this.start(INTERVAL_MS)
      this.intervalMs = INTERVAL_MS
    }
    return delays
  }
}

/** Replaces prom-client's `nodejs_eventloop_lag_*` gauges, whose sampling rate is fixed. */
export function replaceDelayGauges(registry: Registry, start = startSampling): void {
  const sampler = new EventLoopDelay(start)
  const collect = (): void => {
    const delays = sampler.take()
    for (const { statistic, gauge } of gauges) gauge.set(delays[statistic] / 1_000)
  }
  const gauges = (Object.keys(STATISTICS) as Statistic[]).map((statistic, index) => {
    const { label, aggregator } = STATISTICS[statistic]
    const name = `nodejs_eventloop_lag_${statistic}_seconds`
    const help = `${label} of the event loop delay since the last scrape.`
    registry.removeSingleMetric(name)
    // A registry collects its metrics in order, so the first gauge sets all of them.
    const options = { name, help, aggregator, registers: [registry] }
    return { statistic, gauge: new Gauge(index === 0 ? { ...options, collect } : options) }
  })
}

export function startSampling(intervalMs: number): IntervalHistogram {
  const histogram = monitorEventLoopDelay({ resolution: intervalMs })
  histogram.enable()
  return histogram
}

/** Reports the samples as if they had been taken at INTERVAL_MS. No samples means no delay. */
function summarize(histogram: IntervalHistogram, intervalMs: number): DelaysMs {
  const isEmpty = histogram.count === 0
  const toDelayMs = (ns: number): number =>
    INTERVAL_MS + (isEmpty ? 0 : Math.max(0, ns / NS_PER_MS - intervalMs))
  return {
    min: toDelayMs(histogram.min),
    max: toDelayMs(histogram.max),
    mean: toDelayMs(histogram.mean),
    stddev: isEmpty ? 0 : histogram.stddev / NS_PER_MS,
    p50: toDelayMs(histogram.percentile(50)),
    p90: toDelayMs(histogram.percentile(90)),
    p99: toDelayMs(histogram.percentile(99)),
  }
}
