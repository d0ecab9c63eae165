import type { JSX } from 'preact'
import type { TrafficDocument } from '../../src/server/features/traffic/traffic-operations.ts'
import { Chart } from './chart.tsx'
import { Stats } from './stats.tsx'
import { type Outcomes, countServiceErrors } from './outcomes.ts'
import { pluralize, formatCount, formatLatency, formatNumber, formatPercent } from './quantities.ts'

const POINT_INTERVAL_S = 10

/** Minimum number of data points in a chart, which is two minutes. */
const POINTS_MIN = 12

interface TrafficProps {
  readonly traffic: TrafficDocument
}

/**
 * Charts of request rate, errors and latency over the last 15 minutes, starting at the first
 * request.
 */
export function TrafficCharts({ traffic }: TrafficProps): JSX.Element {
  const firstActiveIndex = traffic.points.findIndex(({ requests }) => requests > 0)
  const startIndex =
    firstActiveIndex < 0
      ? 0
      : Math.min(Math.max(firstActiveIndex - 1, 0), traffic.points.length - POINTS_MIN)
  const points = traffic.points.slice(startIndex)
  const timestamps = points.map(({ time }) => time)
  const errors = points.map((point) => point.errors)
  const serviceErrors = points.map(countServiceErrors)
  return (
    <>
      <div class="charts">
        <Chart
          title="Requests per second"
          timestamps={timestamps}
          format={formatNumber}
          lines={[
            { name: 'requests', values: points.map(({ requests }) => requests / POINT_INTERVAL_S) },
          ]}
        />
        <Chart
          title="Piko errors / service 5xx, last 15 min"
          timestamps={timestamps}
          format={formatCount}
          summary={`${formatCount(sumValues(errors))} / ${formatCount(sumValues(serviceErrors))}`}
          lines={[
            { name: 'Piko errors', values: errors, tone: 'error' },
            { name: '5xx', values: serviceErrors, tone: 'warning' },
          ]}
        />
        <Chart
          title="Latency, p50 / p99"
          timestamps={timestamps}
          format={formatLatency}
          lines={[
            { name: 'p50', values: points.map(({ p50_ms: p50 }) => p50) },
            { name: 'p99', values: points.map(({ p99_ms: p99 }) => p99), tone: 'quiet' },
          ]}
        />
      </div>
      <StatusClasses {...traffic} />
    </>
  )
}

function StatusClasses({ errors, statuses = {} }: Outcomes): JSX.Element {
  const counts = [
    ...['2xx', '3xx', '4xx', '5xx'].map(
      (name) => [`Service ${name}`, statuses[name] ?? 0] as const,
    ),
    ['Upgraded connections', statuses['1xx'] ?? 0],
    ['Piko errors', sumValues(Object.values(errors))],
  ] as const
  const total = sumValues(counts.map(([, count]) => count))
  const stats = counts.map(([name, count]) => ({
    name,
    value: formatPercent(total === 0 ? 0 : count / total),
    title: `${pluralize(count, 'request')} in the last 15 min`,
  }))
  return <Stats stats={stats} />
}

export function sumValues(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0)
}
