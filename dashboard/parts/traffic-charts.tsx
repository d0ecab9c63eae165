import type { JSX } from 'preact'
import type { TrafficPointDocument } from '#server/features/traffic/traffic-operations.ts'
import { countFailures } from '#server/proxy/request-outcome.ts'
import { Chart } from './chart.tsx'
import { formatLatency, formatNumber } from './quantities.ts'

const POINT_INTERVAL_S = 10

/** Charts of the request rate, the rates of failures and denials, and latency. */
export function TrafficCharts({
  points: allPoints,
  incompleteUntil,
}: {
  readonly points: readonly TrafficPointDocument[]
  readonly incompleteUntil: string | undefined
}): JSX.Element {
  // Omit the empty time before the history starts, except for the interval in which it does.
  const historyStart = allPoints.findLastIndex(({ time }) => time < (incompleteUntil ?? ''))
  const points = allPoints.slice(
    allPoints.findIndex(({ requests }, i) => requests > 0 || i >= historyStart),
  )
  const timestamps = points.map(({ time }) => time)
  const incompleteCount = timestamps.filter((time) => time < (incompleteUntil ?? '')).length
  const toRates = (count: (point: TrafficPointDocument) => number): number[] =>
    points.map((point) => count(point) / POINT_INTERVAL_S)
  return (
    <div class="charts">
      <Chart
        title="Requests per second"
        timestamps={timestamps}
        incompleteCount={incompleteCount}
        format={formatNumber}
        lines={[{ name: 'requests', values: toRates(({ requests }) => requests) }]}
      />
      <Chart
        title="Failed / denied per second"
        timestamps={timestamps}
        incompleteCount={incompleteCount}
        format={formatNumber}
        lines={[
          {
            name: 'failed',
            values: toRates(({ outcomes }) => countFailures(outcomes)),
            tone: 'error',
          },
          {
            name: 'denied',
            values: toRates(({ outcomes }) => outcomes['denied'] ?? 0),
            tone: 'warning',
          },
        ]}
      />
      <Chart
        title="Latency, p50 / p99"
        timestamps={timestamps}
        incompleteCount={incompleteCount}
        format={formatLatency}
        lines={[
          { name: 'p50', values: points.map(({ p50_ms: p50 }) => p50) },
          { name: 'p99', values: points.map(({ p99_ms: p99 }) => p99), tone: 'quiet' },
        ]}
      />
    </div>
  )
}
