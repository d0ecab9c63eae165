import { alignColumns } from '../table.ts'
import type { Figures } from './load.ts'
import type { Row } from './rows.ts'
import { TBF_PAYLOAD_SHARE } from './tbf-link.ts'

/** The figures of a row, by contender. */
export type RowResult = ReadonlyMap<string, Figures>

interface Column {
  readonly title: string
  /** NaN if it was not measured. */
  value(figures: Figures): number
  readonly digits: number
}

/** The table of a row. */
export function report(row: Row, result: RowResult): string {
  const columns = columnsOf(row, result)
  const grid = [
    [row.title, ...columns.map(({ title }) => title)],
    ...Array.from(result, ([name, figures]) => [
      `  ${name}`,
      ...columns.map((column) => shown(column, figures)),
    ]),
  ]
  const failures = [...result].flatMap(([name, { failure }]) =>
    failure === undefined ? [] : [`  ${name} failed: ${failure}`],
  )
  return [...alignColumns(grid), ...failures, ''].join('\n')
}

function columnsOf(row: Row, result: RowResult): Column[] {
  if (row.load === 'readers') return memoryColumns(result.get('previous'))
  if (row.load !== 'crowd' && row.load !== 'both-ways') return rateColumns(result.get('direct'))
  const isCrowd = row.load === 'crowd'
  const share = (row.hasTbf === true ? TBF_PAYLOAD_SHARE : 1) * (isCrowd ? 1 : 2)
  const capacity = (row.link?.bytesPerSecond ?? NaN) * share
  return [
    {
      title: 'median s',
      value: ({ smallMs = [] }) => (smallMs[smallMs.length >> 1] ?? NaN) / 1_000,
      digits: 2,
    },
    { title: 'slowest s', value: ({ smallMs }) => (smallMs?.at(-1) ?? NaN) / 1_000, digits: 2 },
    {
      title: 'link used',
      value: ({ rate = NaN }) => rate / capacity,
      digits: 2,
    },
  ]
}

function rateColumns(direct: Figures | undefined): Column[] {
  return [
    { title: 'MB/s', value: ({ rate = NaN }) => rate / 1e6, digits: 1 },
    {
      title: '× direct',
      value: ({ rate = NaN }) => rate / (direct?.rate ?? NaN),
      digits: 2,
    },
    { title: 'MB/s with ramp', value: ({ rateWithRamp = NaN }) => rateWithRamp / 1e6, digits: 1 },
  ]
}

function memoryColumns(previous: Figures | undefined): Column[] {
  const sum = (figures?: Figures): number => figures?.peakBytes?.reduce((a, b) => a + b) ?? NaN
  return [
    ...['node MB', 'agent MB'].map((title, index) => ({
      title,
      value: ({ peakBytes }: Figures) => (peakBytes?.[index] ?? NaN) / 1e6,
      digits: 0,
    })),
    {
      title: '× previous',
      value: (figures) => sum(figures) / sum(previous),
      digits: 2,
    },
  ]
}

function shown(column: Column, figures: Figures): string {
  const value = column.value(figures)
  return Number.isNaN(value) ? '–' : value.toFixed(column.digits)
}
