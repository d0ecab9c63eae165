import { spread } from '../summary.ts'
import { PAYLOAD_SHARE } from './packet-link.ts'
import type { Row } from './rows.ts'
import type { Figures } from './trial.ts'

export interface RowResult {
  readonly row: Row
  /** The results of each run, keyed by the name of the setup under test. */
  readonly runs: ReadonlyMap<string, readonly Figures[]>
}

interface Table {
  readonly title: string
  /**
   * Formats one table cell. If `runs` were measured through a tunnel, `direct` holds the baseline
   * runs without a tunnel.
   */
  cell(runs: readonly Figures[], row: Row, direct?: readonly Figures[]): string
}

type Measure = Exclude<keyof Figures, 'failure' | 'hasDownload' | 'hasSsh'>

/**
 * A result is flagged as unreliable if a thread spent more than this fraction of the time waiting
 * for a CPU.
 */
const WAITED_SHARE_MAX = 0.25
const NONE = '–'

const rateCell: Table['cell'] = (runs, _, direct) => {
  const rate = median(runs, 'rate')
  const shown = direct
    ? fixed(rate / median(direct, 'rate'), 2)
    : `${fixed((rate * 8) / 1e6, 1)} Mbit/s`
  return `${shown}; ${fixed(median(runs, 'smallMs'), 0)} ms`
}

const TABLES: Readonly<Record<Row['table'], Table>> = {
  far: {
    title: 'MB/s (share of direct); MB/s with the ramp',
    cell: (runs, _, direct) => {
      const [rate, withRamp] = [median(runs, 'rate'), median(runs, 'rateWithRamp')]
      const share = direct ? ` (${fixed(rate / median(direct, 'rate'), 2)})` : ''
      return `${fixed(rate / 1e6, 1)}${share}; ${fixed(withRamp / 1e6, 1)}`
    },
  },
  slow: {
    title: 'median (slowest); share of the link used',
    cell: (runs, row) => {
      const times = `${seconds(median(runs, 'smallMs'))} (${seconds(median(runs, 'slowestMs'))})`
      return `${times}; ${fixed((100 * median(runs, 'rate')) / capacityOf(row), 0)} %`
    },
  },
  memory: {
    title: 'peak memory of node + agent',
    cell: (runs) => {
      const megabytes = (measure: Measure): string => fixed(median(runs, measure) / 1e6, 0)
      return `${megabytes('nodeBytes')} + ${megabytes('agentBytes')} MB`
    },
  },
  download: { title: 'a download, as a share of direct; a small request', cell: rateCell },
  upload: { title: 'an upload, as a share of direct; a small request', cell: rateCell },
  outage: {
    title: 'downloads that go on; ssh sessions that go on; a new request passes after',
    cell: (runs, row) => {
      const count = (what: 'hasDownload' | 'hasSsh'): string =>
        `${runs.filter((figures) => figures[what] === true).length} of ${runs.length}`
      return `${count('hasDownload')}; ${count('hasSsh')}; ${recovery(runs, row)}`
    },
  },
  failover: {
    title: 'new requests pass after; requests that failed; the slowest request',
    cell: (runs, row) => {
      const [failed, slowestMs] = [median(runs, 'failedCount'), median(runs, 'slowestMs')]
      return `${recovery(runs, row)}; ${fixed(failed, 0)}; ${fixed(slowestMs / 1_000, 1)} s`
    },
  },
}

/** Formats the results as Markdown tables, with a row per scenario and a column per setup. */
export function report(results: readonly RowResult[], contenders: readonly string[]): string {
  const tables = Object.entries(TABLES).flatMap(([name, { title }]) => {
    const own = results.filter(({ row }) => row.table === name)
    if (own.length === 0) return []
    const lines = [
      markdownRow([title, ...contenders]),
      `${'|---'.repeat(contenders.length + 1)}|`,
      ...own.map((result) =>
        markdownRow([result.row.title, ...contenders.map((one) => cellOf(result, one))]),
      ),
    ]
    return [lines.join('\n'), own.flatMap(notesOf).join('\n')]
  })
  return tables.filter((text) => text !== '').join('\n\n')
}

/** Formats the results of one run as a progress line. */
export function progressLine(row: Row, contender: string, figures: Figures): string {
  const { waitedShare, failure } = figures
  const parts = [
    TABLES[row.table].cell([figures], row),
    waitedShare !== undefined && `waited ${fixed(100 * waitedShare, 0)} %`,
    failure !== undefined && `failed: ${failure}`,
  ]
  return `${row.name}, ${contender}: ${parts.filter(Boolean).join('; ')}`
}

function cellOf({ row, runs }: RowResult, contender: string): string {
  const own = runs.get(contender)
  if (own === undefined) return NONE
  const direct = contender === 'direct' ? undefined : runs.get('direct')
  const marks = `${failuresOf(own).length > 0 ? ' (failed)' : ''}${isInDoubt(own) ? ' (?)' : ''}`
  return `${TABLES[row.table].cell(own, row, direct)}${marks}`
}

function notesOf({ row, runs }: RowResult): string[] {
  return [...runs].flatMap(([contender, own]) => {
    const failures = failuresOf(own)
    const waited = fixed(100 * median(own, 'waitedShare'), 0)
    return [
      failures.length > 0 && `failed in ${failures.length} of ${own.length}: ${failures[0]}`,
      isInDoubt(own) && `in doubt: a process waited for a processor ${waited} % of the time`,
    ].flatMap((note) => (note === false ? [] : [`- ${row.name}, ${contender}: ${note}`]))
  })
}

function failuresOf(runs: readonly Figures[]): string[] {
  return runs.flatMap(({ failure }) => failure ?? [])
}

function isInDoubt(runs: readonly Figures[]): boolean {
  return median(runs, 'waitedShare') > WAITED_SHARE_MAX
}

/** Returns the link's payload capacity in bytes per second. */
function capacityOf({ packets, shaped, load }: Row): number {
  const oneWay = packets ? packets.bytesPerSecond * PAYLOAD_SHARE : (shaped?.bytesPerSecond ?? NaN)
  return load === 'both-ways' ? 2 * oneWay : oneWay
}

function recovery(runs: readonly Figures[], row: Row): string {
  // Clamp Infinity, which `computeSpread` would ignore. Otherwise the worst runs would not count.
  const { median: ms } = spread(
    runs.map(({ recoveryMs = NaN }) => Math.min(recoveryMs, Number.MAX_SAFE_INTEGER)),
  )
  return ms > row.seconds * 1_000 ? `over ${row.seconds} s` : `${fixed(ms / 1_000, 1)} s`
}

/** Returns the median of a metric across runs, or NaN if no run measured it. */
function median(runs: readonly Figures[], measure: Measure): number {
  return spread(runs.map((figures) => figures[measure] ?? NaN)).median
}

function seconds(ms: number): string {
  return `${fixed(ms / 1_000, 2)} s`
}

function fixed(value: number, digits: number): string {
  return Number.isFinite(value) ? value.toFixed(digits) : NONE
}

function markdownRow(cells: readonly string[]): string {
  return `| ${cells.join(' | ')} |`
}
