import type { CampaignCommand } from '../command.ts'
import {
  countFalseAlarms,
  measureCrash,
  measureHeal,
  measureQuietBytes,
  measureSpread,
} from './measurements.ts'
import { quantile } from './spread.ts'

/** One row of the table: a measurement and its limit. */
interface Row {
  readonly what: string
  readonly bound: number
  readonly unit: 's' | 'kB/s' | ''
  readonly seeds: readonly number[]
  readonly measure: (seeds: readonly number[]) => number
}

const seedsTo = (count: number) => Array.from({ length: count }, (_, index) => index + 1)
const seconds = (ms: number) => ms / 1_000

function spreadRow(what: string, bound: number, loss: number, addsPerSecond: number): Row {
  const measure = (seeds: readonly number[]) => {
    const worst = seeds.map(
      (seed) => measureSpread({ seed, loss, addsPerSecond, durationMs: 10_000 }).p99Ms,
    )
    return seconds(Math.max(...worst))
  }
  return { what, bound, unit: 's', seeds: seedsTo(3), measure }
}

function crashRow(nodes: number, loss: number, bound: number, seeds: number): Row {
  const what = `crash seen by all, p99, ${nodes} nodes${loss > 0 ? `, ${loss * 100} % loss` : ''}`
  const measure = (chosen: readonly number[]) =>
    seconds(
      quantile(
        chosen.map((seed) => measureCrash(seed, nodes, loss)),
        0.99,
      ),
    )
  return { what, bound, unit: 's', seeds: seedsTo(seeds), measure }
}

function healRow(what: string, nodes: number, partitionMs: number, seeds: number): Row {
  const measure = (chosen: readonly number[]) =>
    seconds(Math.max(...chosen.map((seed) => measureHeal(seed, nodes, partitionMs))))
  return { what, bound: 5, unit: 's', seeds: seedsTo(seeds), measure }
}

const HOUR_MS = 3_600_000

const ROWS: readonly Row[] = [
  spreadRow('known everywhere, quiet, p99', 0.6, 0, 4),
  spreadRow('known everywhere, 500 adds + 500 removes/s, p99', 1, 0, 500),
  spreadRow('known everywhere, 20 % loss, p99', 1.2, 0.2, 4),
  spreadRow('known everywhere, 50 % loss, p99', 4, 0.5, 4),
  crashRow(3, 0, 6, 100),
  crashRow(10, 0, 6, 100),
  crashRow(25, 0, 6, 50),
  crashRow(50, 0, 6, 20),
  crashRow(25, 0.5, 15, 30),
  crashRow(50, 0.5, 15, 10),
  {
    what: 'false "unreachable" in the first hour, 25 nodes, 20 % loss',
    bound: 0,
    unit: '',
    seeds: [1],
    measure: ([seed = 1]) => countFalseAlarms(seed, 0.2, HOUR_MS),
  },
  {
    what: 'false "unreachable" in the first minute, 25 nodes, 20 % loss',
    bound: 0,
    unit: '',
    seeds: seedsTo(20),
    measure: (seeds) => seeds.reduce((sum, seed) => sum + countFalseAlarms(seed, 0.2, 60_000), 0),
  },
  {
    what: 'bytes per node and second, 25 nodes, quiet',
    bound: 60,
    unit: 'kB/s',
    seeds: seedsTo(2),
    measure: (seeds) => Math.max(...seeds.map((seed) => measureQuietBytes(seed, 25))) / 1_000,
  },
  {
    what: 'bytes per node and second, 500 adds + 500 removes/s',
    bound: 60,
    unit: 'kB/s',
    seeds: [1],
    measure: ([seed = 1]) =>
      measureSpread({ seed, loss: 0, addsPerSecond: 500, durationMs: 10_000 })
        .bytesPerNodePerSecond / 1_000,
  },
  healRow('one cluster again after 30 s apart, 25 nodes', 25, 30_000, 5),
  healRow('one cluster again after 3 min apart, 25 nodes', 25, 180_000, 3),
  healRow('one cluster again after 2 h apart, two nodes', 2, 2 * HOUR_MS, 2),
]

export const SIM_FIGURES: CampaignCommand = {
  name: 'sim:figures',
  summary: 'Measures how fast changes, crashes and repairs spread in simulated clusters.',
  flags: {},
  run,
}

/** Prints each row of the table as soon as it is measured. */
function run(): boolean {
  let holds = true
  console.log('| figure | ours | required | seeds | |\n|---|---|---|---|---|')
  for (const { what, bound, unit, seeds, measure } of ROWS) {
    const value = measure(seeds)
    const isReached = value <= bound
    holds &&= isReached
    const range = seeds.length === 1 ? `${seeds[0]}` : `1..${seeds.length}`
    const ours = `${Math.round(value * 100) / 100} ${unit}`.trim()
    const mark = isReached ? 'reached' : 'MISSED'
    console.log(`| ${what} | ${ours} | ≤ ${`${bound} ${unit}`.trim()} | ${range} | ${mark} |`)
  }
  return holds
}
