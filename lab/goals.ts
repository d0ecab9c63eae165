import type { Cell } from './cells.ts'
import type { ContenderName } from './options.ts'
import type { CellResult } from './sample.ts'
import { ratio, summarize, type Measure, type Row } from './summary.ts'

/** A figure of one contender in a cell. */
interface Figure {
  readonly contender: ContenderName
  readonly what: string
  readonly better: 'lower' | 'higher'
  /** Undefined if the run did not measure it. */
  measured(result: CellResult): number | undefined
}

/** A limit that Piko must reach in some cells, and one that it aims at. */
interface Goal {
  readonly cells: readonly string[]
  readonly figure: Figure
  readonly must: number
  readonly aim: number
}

export interface GoalOutcome {
  readonly cell: string
  readonly contender: ContenderName
  /** `CPU against nginx2 1.12` */
  readonly text: string
  readonly limits: string
  readonly verdict: 'aim' | 'must' | 'missed'
}

const MEASURES = { cpuUs: 'CPU', rate: 'throughput', p99Us: 'p99' } as const

const SYSCALLS = ofPiko('syscalls per request and process', 'lower', ({ syscalls }) => {
  return syscalls && Math.max(...syscalls)
})
const THROUGHPUT = ofPiko('MB/s', 'higher', ({ rate }) => rate.median)
const MEMORY = ofPiko('peak RSS in MB', 'lower', ({ peakRssBytes }) => peakRssBytes / 1e6)

const SMALL = ['100B@32', 'browser']

const GOALS: readonly Goal[] = [
  { cells: SMALL, figure: against('previous', 'cpuUs'), must: 0.78, aim: 0.62 },
  { cells: ['100B@1', '100B@256'], figure: against('previous', 'cpuUs'), must: 0.8, aim: 0.65 },
  { cells: SMALL, figure: against('deployed', 'cpuUs'), must: 0.143, aim: 0.1 },
  { cells: SMALL, figure: against('piko', 'cpuUs', 'http2'), must: 1.6, aim: 1.2 },
  { cells: ['100B@32'], figure: against('piko', 'cpuUs', 'relayed'), must: 1.7, aim: 1.4 },
  { cells: ['100B@32'], figure: SYSCALLS, must: 2.6, aim: 2.2 },
  { cells: ['64KiB@32', '1MiB@32'], figure: against('nginx2', 'cpuUs'), must: 1.3, aim: 1 },
  { cells: ['1000/s', '4000/s'], figure: against('nginx2', 'p99Us'), must: 1.4, aim: 1.1 },
  { cells: ['down'], figure: against('nginx2', 'rate'), must: 0.75, aim: 0.9 },
  { cells: ['up'], figure: against('deployed', 'cpuUs'), must: 1, aim: 0.8 },
  { cells: ['down', 'up'], figure: THROUGHPUT, must: 300, aim: 500 },
  { cells: ['down', 'up'], figure: MEMORY, must: 130, aim: 130 },
]

function against(base: ContenderName, measure: Measure, contender: ContenderName = 'piko'): Figure {
  return {
    contender,
    what: `${MEASURES[measure]} against ${base}`,
    better: measure === 'rate' ? 'higher' : 'lower',
    measured: ({ series }) => {
      const of = (name: ContenderName) => series.find((one) => one.contender === name)
      return ratio(of(contender), of(base), measure)?.median
    },
  }
}

function ofPiko(
  what: string,
  better: Figure['better'],
  read: (row: Row) => number | undefined,
): Figure {
  const measured = (result: CellResult): number | undefined => {
    const row = summarize(result).rows.find(({ contender }) => contender === 'piko')
    return row && read(row)
  }
  return { contender: 'piko', what, better, measured }
}

export function hasGoal({ name }: Cell, contender: ContenderName): boolean {
  return GOALS.some(({ cells, figure }) => cells.includes(name) && figure.contender === contender)
}

/** Compares a cell with its goals. Goals without a measurement are left out. */
export function judge(result: CellResult): GoalOutcome[] {
  const { name } = result.cell
  return GOALS.flatMap((goal) => {
    const value = goal.cells.includes(name) ? goal.figure.measured(result) : undefined
    return value === undefined || Number.isNaN(value) ? [] : [outcome(name, goal, value)]
  })
}

function outcome(cell: string, { figure, must, aim }: Goal, value: number): GoalOutcome {
  const { contender, what, better } = figure
  const reaches = (limit: number): boolean => (better === 'lower' ? value <= limit : value >= limit)
  const sign = better === 'lower' ? '≤' : '≥'
  return {
    cell,
    contender,
    text: `${what} ${Number(value.toPrecision(3))}`,
    limits: `must ${sign} ${must}, aim ${sign} ${aim}`,
    verdict: reaches(aim) ? 'aim' : reaches(must) ? 'must' : 'missed',
  }
}
