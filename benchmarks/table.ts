import { cellTitle } from './cells.ts'
import type { ContenderName } from './options.ts'
import type { Sample } from './sample.ts'
import type { CellSummary, Row } from './summary.ts'

export const LABELS: Readonly<Record<ContenderName, string>> = {
  direct: 'direct',
  nginx1: 'nginx ×1',
  nginx2: 'nginx ×2',
  piko: 'piko',
  relayed: 'piko, relayed',
  http2: 'piko, HTTP/2',
  service: 'piko, network service',
  previous: 'previous release',
  deployed: 'Go Piko',
  peer: 'peer',
}

interface Column {
  readonly title: string
  cell(row: Row): string
}

const NONE = '–'

const RATIOS: readonly Column[] = [
  { title: '× nginx ×2', cell: ({ vsNginx2 }) => vsNginx2?.median.toFixed(2) ?? NONE },
  { title: 'piko ÷ this', cell: ({ pikoVs }) => pikoVs?.median.toFixed(3) ?? NONE },
]
const PEAK: Column = {
  title: 'peak MB',
  cell: ({ peakRssBytes }) => (peakRssBytes === 0 ? NONE : (peakRssBytes / 1e6).toFixed(0)),
}
const FAILED: Column = { title: 'failed', cell: ({ failed }) => (failed === 0 ? '' : `${failed}`) }

const REQUEST_COLUMNS: readonly Column[] = [
  { title: 'CPU µs/request', cell: (row) => formatCpu(row, 1) },
  ...RATIOS,
  { title: 'requests/s', cell: ({ rate }) => rate.median.toFixed(0) },
  { title: 'p50 ms', cell: ({ p50Us }) => formatMs(p50Us) },
  { title: 'p99 ms', cell: ({ p99Us }) => formatMs(p99Us) },
  {
    title: 'syscalls/request',
    cell: ({ syscalls }) =>
      syscalls === undefined ? NONE : syscalls.map((count) => count.toFixed(2)).join(' + '),
  },
  {
    title: 'heap B/request',
    cell: ({ allocatedBytes }) =>
      allocatedBytes?.map((bytes) => bytes.toFixed(0)).join(' + ') ?? NONE,
  },
  {
    title: 'cold µs (requests)',
    cell: (row) => formatCold(row, ({ cpuUs, units }) => `${formatNumber(cpuUs)} (${units})`),
  },
  { title: 'warm-up s', cell: ({ warmUp }) => `${warmUp.samples.length}` },
  PEAK,
  FAILED,
]

const STREAM_COLUMNS: readonly Column[] = [
  { title: 'CPU ms/GiB', cell: (row) => formatCpu(row, 1_000) },
  ...RATIOS,
  { title: 'MB/s', cell: ({ rate }) => `${rate.median.toFixed(0)} (${formatRange(rate, 1)})` },
  { title: 'cold ms', cell: (row) => formatCold(row, ({ cpuUs }) => formatNumber(cpuUs / 1_000)) },
  PEAK,
  FAILED,
]

/** Formats the results of one workload as a table, showing values as "median (min–max)". */
export function renderCell({ cell, rows }: CellSummary): string {
  const columns = cell.kind === 'stream' ? STREAM_COLUMNS : REQUEST_COLUMNS
  const grid = [
    [cellTitle(cell), ...columns.map(({ title }) => title)],
    ...rows.map((row) => [
      `  ${LABELS[row.contender]}`,
      ...columns.map((column) => column.cell(row)),
    ]),
  ]
  const warnings = rows
    .filter(({ warmUp }) => warmUp.hasTimedOut)
    .map(({ contender }) => `  (!) ${LABELS[contender]}: not stable within the --warm-up limit`)
  return [...alignColumns(grid), ...warnings, ''].join('\n')
}

const FIRST_WIDTH = 30

export function alignColumns(grid: readonly (readonly string[])[]): string[] {
  const widths = (grid[0] ?? []).map((_, column) =>
    Math.max(...grid.map((cells) => cells[column]?.length ?? 0), column === 0 ? FIRST_WIDTH : 0),
  )
  return grid.map((cells) =>
    cells
      .map((text, column) => {
        const width = widths[column] as number
        return column === 0 ? text.padEnd(width) : text.padStart(width)
      })
      .join('  ')
      .trimEnd(),
  )
}

function formatCpu({ contender, cpuUs }: Row, unitUs: number): string {
  if (contender === 'direct') return NONE
  return `${formatNumber(cpuUs.median / unitUs)} (${formatRange(cpuUs, unitUs)})`
}

function formatCold({ contender, warmUp }: Row, format: (sample: Sample) => string): string {
  const [cold] = warmUp.samples
  return contender === 'direct' || cold === undefined ? NONE : format(cold)
}

export function formatRange({ min, max }: { min: number; max: number }, unit: number): string {
  return `${formatNumber(min / unit)}–${formatNumber(max / unit)}`
}

function formatMs(us: number | undefined): string {
  return us === undefined ? NONE : (us / 1_000).toFixed(2)
}

export function formatNumber(value: number): string {
  return value.toFixed(value < 100 ? 1 : 0)
}
