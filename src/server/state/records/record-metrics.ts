import type { Metrics } from '#io/metrics/metrics.ts'
import type { RecordStore } from './record-store.ts'

/** Registers the record store's metrics. */
export function registerRecordMetrics(metrics: Metrics, records: RecordStore): void {
  const readByKind = (field: 'count' | 'budget') => () =>
    records.getStats().kinds.map((stats) => ({ labels: { kind: stats.kind }, value: stats[field] }))
  metrics.gauge(
    'piko_records',
    'Number of active replicated records, by kind.',
    readByKind('count'),
  )
  metrics.gauge(
    'piko_records_budget',
    'Maximum number of active records, by kind.',
    readByKind('budget'),
  )
  metrics.gauge(
    'piko_records_unsaved',
    'Number of changed records not yet persisted to state_dir.',
    () => records.getStats().unsaved,
  )
  metrics.counterFunc(
    'piko_records_save_failures_total',
    'Failed writes of records to state_dir. Writes are retried every 2 s.',
    () => records.getStats().failures,
  )
  metrics.gauge(
    'piko_clock_offset_seconds',
    "How far this node's clock is ahead of the cluster time, in seconds. The cluster time is " +
      'the median of the clocks of the other nodes and the database.',
    () => records.getStats().clockOffsetMs / 1_000,
  )
  metrics.gauge(
    'piko_database_up',
    'Whether the PostgreSQL database at state_url is available (1) or not (0).',
    () => {
      const { isDatabaseUp } = records.getStats()
      return isDatabaseUp === undefined ? [] : [{ labels: {}, value: Number(isDatabaseUp) }]
    },
  )
}
