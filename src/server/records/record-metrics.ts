import type { Metrics } from '../../metrics/metrics.ts'
import type { RecordStore } from './record-store.ts'

/** Registers the metrics of the records of a node. */
export function measureRecords(metrics: Metrics, records: RecordStore): void {
  const byKind = (reading: 'count' | 'budget') => () =>
    records.readings().kinds.map((of) => ({ labels: { kind: of.kind }, value: of[reading] }))
  metrics.gauge('piko_records', 'Shared records that are in force, by kind.', byKind('count'))
  metrics.gauge('piko_records_budget', 'How many records of a kind there may be.', byKind('budget'))
  metrics.gauge(
    'piko_records_unsaved',
    'Changed records that are not in state_dir yet.',
    () => records.readings().unsaved,
  )
  metrics.counterOf(
    'piko_records_save_failures_total',
    'Writes of records to state_dir that failed. They are repeated every 2 s.',
    () => records.readings().failures,
  )
  metrics.gauge(
    'piko_clock_offset_seconds',
    'How far the clock of this node is ahead of the median of other nodes and the database.',
    () => records.readings().clockOffsetMs / 1_000,
  )
  metrics.gauge('piko_database_up', 'Whether the database of state_url is available.', () => {
    const { isDatabaseUp } = records.readings()
    return isDatabaseUp === undefined ? [] : [{ labels: {}, value: Number(isDatabaseUp) }]
  })
}
