import { runBenchmark } from './run-benchmark.ts'
import { chooseContenders } from './contender.ts'
import { pinToLoadCore } from './cores.ts'
import { USAGE, parseOptions } from './options.ts'
import type { BenchOptions } from './options.ts'
import { ProcessGroup } from './process-group.ts'
import { Progress } from './progress.ts'
import { checkRequirements } from './requirements.ts'
import { saveResults, describeEnvironment } from './results-file.ts'
import { Rounds } from './rounds.ts'
import type { CellResult } from './sample.ts'
import { summarize } from './summary.ts'
import { findPerfProblem } from './syscalls.ts'
import { renderCell } from './table.ts'

/**
 * `make bench`: measures Piko's per-request cost and compares it with nginx
 * (docs/reference/benchmarks.md).
 */
async function main(argv: readonly string[]): Promise<void> {
  const options = parseOptions(argv)
  if (options === undefined) return console.log(USAGE)
  checkRequirements(options.piko)
  pinToLoadCore()
  const results = await measure(options)
  print(results)
  if (options.resultsDir !== undefined) {
    console.log(`Saved ${saveResults(options.resultsDir, options, results)}`)
  }
}

async function measure(options: BenchOptions): Promise<CellResult[]> {
  const names = chooseContenders(options)
  const perfProblem = findPerfProblem()
  if (perfProblem !== undefined) console.error(`No syscalls are counted: ${perfProblem}`)
  const progress = new Progress(Rounds.steps(options, names))
  const group = new ProcessGroup()
  try {
    return await new Rounds(group, options, { names, progress }).run(perfProblem === undefined)
  } finally {
    progress.clear()
    await group.close()
  }
}

function print(results: readonly CellResult[]): void {
  const { commit, machine, versions } = describeEnvironment()
  const tools = `Node ${versions.node}, nginx ${versions.nginx}, wrk ${versions.wrk}`
  console.log(`\n${commit} on ${machine.cores} × ${machine.processor}, ${tools}`)
  console.log('Medians (min–max). CPU is the sum of all proxies on the path.\n')
  for (const result of results) console.log(renderCell(summarize(result)))
}

await runBenchmark(main)
