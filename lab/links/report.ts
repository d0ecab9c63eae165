import { alignColumns, MARKS } from '../table.ts'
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
  readonly goal?: { readonly sign: '≥' | '≤'; readonly must?: number; readonly aim?: number }
}

/** The table of a row, with the verdicts on this build. */
export function report(row: Row, result: RowResult): { text: string; isMissed: boolean } {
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
  const ours = result.get('piko')
  const verdicts = ours === undefined ? [] : judge(columns, ours)
  const lines = verdicts.map(([verdict, text]) => `  ${MARKS[verdict].padEnd(9)} piko: ${text}`)
  return {
    text: [...alignColumns(grid), ...failures, ...lines, ''].join('\n'),
    isMissed: verdicts.some(([verdict]) => verdict === 'missed'),
  }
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
      goal: isCrowd ? { sign: '≤', must: 0.5, aim: 0.15 } : { sign: '≤', aim: 3 },
    },
    { title: 'slowest s', value: ({ smallMs }) => (smallMs?.at(-1) ?? NaN) / 1_000, digits: 2 },
    {
      title: 'link used',
      value: ({ rate = NaN }) => rate / capacity,
      digits: 2,
      ...(isCrowd && { goal: { sign: '≥', must: 0.9 } }),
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
      goal: { sign: '≥', must: 0.8, aim: 0.95 },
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
      // A tenth is left for the moments at which garbage is collected.
      goal: { sign: '≤', must: 1.1 },
    },
  ]
}

function shown(column: Column, figures: Figures): string {
  const value = column.value(figures)
  return Number.isNaN(value) ? '–' : value.toFixed(column.digits)
}

type Verdict = readonly [keyof typeof MARKS, string]

function judge(columns: readonly Column[], figures: Figures): Verdict[] {
  if (figures.failure !== undefined) return [['missed', 'tunnel and transfers must live']]
  return columns.flatMap((column): Verdict[] => {
    const value = column.value(figures)
    if (column.goal === undefined || Number.isNaN(value)) return []
    const { sign, ...limits } = column.goal
    const reaches = (limit: number): boolean => (sign === '≤' ? value <= limit : value >= limit)
    const isKept = limits.must === undefined || reaches(limits.must)
    const isAimed = limits.aim !== undefined && reaches(limits.aim)
    const named = Object.entries(limits).map(([name, limit]) => `${name} ${sign} ${limit}`)
    const text = `${column.title} ${shown(column, figures)} (${named.join(', ')})`
    return [[isAimed ? 'aim' : isKept ? 'must' : 'missed', text]]
  })
}
