import { computeSpread } from '../summary.ts'
import { PAYLOAD_FRACTION } from './packet-link.ts'
import type { Row } from './rows.ts'
import type { TrialResult } from './trial.ts'

export interface RowResult {
  readonly row: Row
  /** The results of each run, keyed by the name of the setup under test. */
  readonly runs: ReadonlyMap<string, readonly TrialResult[]>
}

interface Table {
  readonly title: string
  /**
   * Formats one table cell. If `runs` were measured through a tunnel, `direct` holds the baseline
   * runs without a tunnel.
   */
  cell(runs: readonly TrialResult[], row: Row, direct?: readonly TrialResult[]): string
}

type Metric = Exclude<keyof TrialResult, 'failure' | 'hasDownload' | 'hasSsh'>

/**
 * A result is flagged as unreliable if a thread spent more than this fraction of the time waiting
 * for a CPU.
 */
const CPU_WAIT_FRACTION_MAX = 0.25
const NONE = '–'

const rateCell: Table['cell'] = (runs, _, direct) => {
  const rate = median(runs, 'rate')
  const rateText = direct
    ? formatFixed(rate / median(direct, 'rate'), 2)
    : `${formatFixed((rate * 8) / 1e6, 1)} Mbit/s`
  return `${rateText}; ${formatFixed(median(runs, 'smallMs'), 0)} ms`
}

const TABLES: Readonly<Record<Row['table'], Table>> = {
  far: {
    title: 'MB/s (share of direct); MB/s with the ramp',
    cell: (runs, _, direct) => {
      const [rate, withRamp] = [median(runs, 'rate'), median(runs, 'rateWithRamp')]
      const ratioText = direct ? ` (${formatFixed(rate / median(direct, 'rate'), 2)})` : ''
      return `${formatFixed(rate / 1e6, 1)}${ratioText}; ${formatFixed(withRamp / 1e6, 1)}`
    },
  },
  slow: {
    title: 'median (slowest); share of the link used',
    cell: (runs, row) => {
      const times =
        `${formatSeconds(median(runs, 'smallMs'))} (` +
        `${formatSeconds(median(runs, 'slowestMs'))})`
      return `${times}; ${formatFixed((100 * median(runs, 'rate')) / getLinkCapacity(row), 0)} %`
    },
  },
  memory: {
    title: 'peak memory of node + agent',
    cell: (runs) => {
      const megabytes = (metric: Metric): string => formatFixed(median(runs, metric) / 1e6, 0)
      return `${megabytes('nodeBytes')} + ${megabytes('agentBytes')} MB`
    },
  },
  download: { title: 'a download, as a share of direct; a small request', cell: rateCell },
  upload: { title: 'an upload, as a share of direct; a small request', cell: rateCell },
  outage: {
    title: 'downloads that go on; ssh sessions that go on; a new request passes after',
    cell: (runs, row) => {
      const count = (property: 'hasDownload' | 'hasSsh'): string =>
        `${runs.filter((figures) => figures[property] === true).length} of ${runs.length}`
      return `${count('hasDownload')}; ${count('hasSsh')}; ${formatRecovery(runs, row)}`
    },
  },
  failover: {
    title: 'new requests pass after; requests that failed; the slowest request',
    cell: (runs, row) => {
      const [failed, slowestMs] = [median(runs, 'failedCount'), median(runs, 'slowestMs')]
      return (
        `${formatRecovery(runs, row)}; ${formatFixed(failed, 0)}; ` +
        `${formatFixed(slowestMs / 1_000, 1)} s`
      )
    },
  },
}

/** Formats the results as Markdown tables, with a row per scenario and a column per setup. */
export function formatReport(results: readonly RowResult[], contenders: readonly string[]): string {
  const tables = Object.entries(TABLES).flatMap(([name, { title }]) => {
    const tableResults = results.filter(({ row }) => row.table === name)
    if (tableResults.length === 0) return []
    const lines = [
      markdownRow([title, ...contenders]),
      `${'|---'.repeat(contenders.length + 1)}|`,
      ...tableResults.map((result) =>
        markdownRow([
          result.row.title,
          ...contenders.map((contender) => formatCell(result, contender)),
        ]),
      ),
    ]
    return [lines.join('\n'), tableResults.flatMap(formatNotes).join('\n')]
  })
  return tables.filter((text) => text !== '').join('\n\n')
}

/** Formats the results of one run as a progress line. */
export function formatProgressLine(row: Row, contender: string, figures: TrialResult): string {
  const { waitedShare, failure } = figures
  const parts = [
    TABLES[row.table].cell([figures], row),
    waitedShare !== undefined && `waited ${formatFixed(100 * waitedShare, 0)} %`,
    failure !== undefined && `failed: ${failure}`,
  ]
  return `${row.name}, ${contender}: ${parts.filter(Boolean).join('; ')}`
}

function formatCell({ row, runs }: RowResult, contender: string): string {
  const contenderRuns = runs.get(contender)
  if (contenderRuns === undefined) return NONE
  const direct = contender === 'direct' ? undefined : runs.get('direct')
  const suffix =
    (listFailures(contenderRuns).length > 0 ? ' (failed)' : '') +
    (isUnreliable(contenderRuns) ? ' (?)' : '')
  return `${TABLES[row.table].cell(contenderRuns, row, direct)}${suffix}`
}

function formatNotes({ row, runs }: RowResult): string[] {
  return [...runs].flatMap(([contender, contenderRuns]) => {
    const failures = listFailures(contenderRuns)
    const cpuWaitPercent = formatFixed(100 * median(contenderRuns, 'waitedShare'), 0)
    return [
      failures.length > 0 &&
        `failed in ${failures.length} of ${contenderRuns.length}: ${failures[0]}`,
      isUnreliable(contenderRuns) &&
        `in doubt: a process waited for a processor ${cpuWaitPercent} % of the time`,
    ].flatMap((note) => (note === false ? [] : [`- ${row.name}, ${contender}: ${note}`]))
  })
}

function listFailures(runs: readonly TrialResult[]): string[] {
  return runs.flatMap(({ failure }) => failure ?? [])
}

function isUnreliable(runs: readonly TrialResult[]): boolean {
  return median(runs, 'waitedShare') > CPU_WAIT_FRACTION_MAX
}

/** Returns the link's payload capacity in bytes per second. */
function getLinkCapacity({ packets, shaped, load }: Row): number {
  const oneWay = packets
    ? packets.bytesPerSecond * PAYLOAD_FRACTION
    : (shaped?.bytesPerSecond ?? NaN)
  return load === 'both-ways' ? 2 * oneWay : oneWay
}

function formatRecovery(runs: readonly TrialResult[], row: Row): string {
  // Clamp Infinity, which `computeSpread` would ignore. Otherwise the worst runs would not count.
  const { median: ms } = computeSpread(
    runs.map(({ recoveryMs = NaN }) => Math.min(recoveryMs, Number.MAX_SAFE_INTEGER)),
  )
  return ms > row.seconds * 1_000 ? `over ${row.seconds} s` : `${formatFixed(ms / 1_000, 1)} s`
}

/** Returns the median of a metric across runs, or NaN if no run measured it. */
function median(runs: readonly TrialResult[], metric: Metric): number {
  return computeSpread(runs.map((figures) => figures[metric] ?? NaN)).median
}

function formatSeconds(ms: number): string {
  return `${formatFixed(ms / 1_000, 2)} s`
}

function formatFixed(value: number, digits: number): string {
  return Number.isFinite(value) ? value.toFixed(digits) : NONE
}

function markdownRow(cells: readonly string[]): string {
  return `| ${cells.join(' | ')} |`
}
