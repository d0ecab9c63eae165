import type { JSX } from 'preact'
import type { TrafficDocument } from '../../src/server/features/traffic/traffic-operations.ts'
import { Chart } from './chart.tsx'
import { countText, latencyText, numberText } from './quantities.ts'

const POINT_S = 10

/** Two minutes: the shortest time that is shown. */
const POINTS_MIN = 12

interface TrafficProps {
  readonly traffic: TrafficDocument
}

/** Rate, errors and duration of the last 15 minutes, from the first request on. */
export function TrafficCharts({ traffic }: TrafficProps): JSX.Element {
  const first = traffic.points.findIndex(({ requests }) => requests > 0)
  const from = first < 0 ? 0 : Math.min(Math.max(first - 1, 0), traffic.points.length - POINTS_MIN)
  const points = traffic.points.slice(from)
  const times = points.map(({ time }) => time)
  const errors = points.map((point) => point.errors)
  return (
    <div class="charts">
      <Chart
        title="Requests per second"
        times={times}
        format={numberText}
        lines={[{ name: 'requests', values: points.map(({ requests }) => requests / POINT_S) }]}
      />
      <Chart
        title="Failed requests in 15 min"
        times={times}
        format={countText}
        summary={countText(sumOf(errors))}
        lines={[{ name: 'errors', values: errors, tone: 'error' }]}
      />
      <Chart
        title="Duration, p50 / p99"
        times={times}
        format={latencyText}
        lines={[
          { name: 'p50', values: points.map(({ p50_ms: p50 }) => p50) },
          { name: 'p99', values: points.map(({ p99_ms: p99 }) => p99), tone: 'quiet' },
        ]}
      />
    </div>
  )
}

export function sumOf(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0)
}
