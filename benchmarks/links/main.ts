import { loadavg } from 'node:os'
import { BenchError } from '../bench-error.ts'
import { findMissingPrerequisite } from './prerequisites.ts'
import { readOptions, USAGE } from './options.ts'
import type { LinksOptions } from './options.ts'
import { formatProgressLine, formatReport } from './report.ts'
import type { RowResult } from './report.ts'
import type { Row } from './rows.ts'
import { TrialRunner } from './trial-runner.ts'
import { isApplicable } from './trial.ts'
import type { TrialResult } from './trial.ts'

/**
 * `npm run bench:links`: benchmarks tunnels over slow, high-latency, congested, lossy and
 * interrupted network links (docs/reference/benchmarks.md). Prints progress to stderr and Markdown
 * tables to stdout.
 */
async function main(argv: string[]): Promise<number> {
  const options = await readOptions(argv)
  if (options === undefined) {
    console.log(USAGE)
    return 0
  }
  const rows = options.rows.filter(canRun)
  if (rows.length === 0) throw new BenchError('none of the rows can run')
  const runner = new TrialRunner(rows, options.mbitMax)
  // Start the long trials first, so that the short ones can run in parallel with them.
  const longestFirst = rows.toSorted((a, b) => b.seconds - a.seconds)
  const results = await Promise.all(longestFirst.map(async (row) => runRow(row, runner, options)))
  const inOrder = results.toSorted((a, b) => rows.indexOf(a.row) - rows.indexOf(b.row))
  const minutes = (process.uptime() / 60).toFixed(1)
  console.log(`\nNode ${process.version}, ${minutes} min, load average ${loadavg()[1]?.toFixed(1)}`)
  console.log('Rates and times leave out the ramp, the first quarter of a trial, unless named.\n')
  console.log(formatReport(inOrder, [...options.contenders.keys()]))
  return 0
}

function canRun(row: Row): boolean {
  const skipReason = findMissingPrerequisite(row)
  if (skipReason !== undefined) console.error(`The row ${row.name} is left out: ${skipReason}`)
  return skipReason === undefined
}

/**
 * Runs all trials of a scenario. The setups are interleaved (A B C, A B C, …), so that changes in
 * machine load affect them equally.
 */
async function runRow(row: Row, runner: TrialRunner, options: LinksOptions): Promise<RowResult> {
  const contenders = [...options.contenders].filter(([, contender]) => isApplicable(contender, row))
  const runs = new Map<string, TrialResult[]>(contenders.map(([name]) => [name, []]))
  const trials = Array.from({ length: row.runs }, () => contenders).flat()
  await Promise.all(
    trials.map(async ([name, contender]) => {
      const figures = await runner.run(row, contender)
      console.error(formatProgressLine(row, name, figures))
      runs.get(name)?.push(figures)
    }),
  )
  return { row, runs }
}

// Every running trial adds an `exit` listener, so disable the listener limit.
process.setMaxListeners(0)
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => process.exit(130))

try {
  process.exitCode = await main(process.argv.slice(2))
} catch (error) {
  console.error(error instanceof BenchError ? `bench: ${error.message}` : error)
  process.exit(1)
}
