import { execFileSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { BenchError } from '../bench-error.ts'
import { runBenchmark } from '../run-benchmark.ts'
import { computeSpread } from '../summary.ts'
import type { Timing } from './benchmark.ts'
import { checkOutBaseline } from './other-commit.ts'

const USAGE = `Times the hot functions.

  npm run bench:micro -- [flags] [file …]

  --against <commit>   times the functions of that commit in alternation, and prints the ratio
  --rounds <n>         how often each file is run (5)

A file is a name in benchmarks/micro or its beginning, such as head-parse.
`

/** Maps each benchmark name to its timings, one per round. */
type Timings = ReadonlyMap<string, readonly number[]>

/**
 * `npm run bench:micro`: times hot-path functions in nanoseconds per operation, optionally
 * comparing them with another commit.
 */
function main(argv: readonly string[]): void {
  const { values, positionals } = parseArgs({
    args: [...argv],
    allowPositionals: true,
    options: {
      against: { type: 'string' },
      rounds: { type: 'string', default: '5' },
      help: { type: 'boolean', short: 'h' },
    },
  })
  if (values.help === true) {
    console.log(USAGE)
    return
  }
  const baselineTree = values.against === undefined ? undefined : checkOutBaseline(values.against)
  for (const file of benchFiles(positionals)) {
    const [ours, baselineTimings] = timeInterleaved(
      file,
      [resolve('.'), baselineTree],
      Number(values.rounds),
    )
    for (const [name, timings] of ours)
      console.log(formatRow(name, timings, baselineTimings.get(name)))
  }
}

function benchFiles(prefixes: readonly string[]): string[] {
  const all = readdirSync(import.meta.dirname).filter((name) => name.endsWith('.bench.ts'))
  const effectivePrefixes = prefixes.length === 0 ? [''] : prefixes
  const files = all.filter((name) => effectivePrefixes.some((prefix) => name.startsWith(prefix)))
  if (files.length === 0)
    throw new BenchError(
      `no file in benchmarks/micro begins with ${effectivePrefixes.join(' or ')}`,
    )
  return files.sort()
}

/**
 * Runs a benchmark file once per round in each checkout, alternating between the checkouts: A B, A
 * B, A B.
 */
function timeInterleaved(
  file: string,
  [ours, baselineTree]: readonly [string, string | undefined],
  rounds: number,
): readonly [Timings, Timings] {
  const currentTimings = new Map<string, number[]>()
  const baselineTimings = new Map<string, number[]>()
  for (let round = 0; round < rounds; round += 1) {
    collect(currentTimings, runFile(ours, file))
    if (baselineTree !== undefined) collect(baselineTimings, runFile(baselineTree, file))
  }
  return [currentTimings, baselineTimings]
}

function collect(into: Map<string, number[]>, timings: readonly Timing[]): void {
  for (const { name, ns } of timings) into.set(name, [...(into.get(name) ?? []), ns])
}

/**
 * Runs a benchmark file in the checkout `tree`. Returns no timings if the file fails on the
 * comparison commit, where function signatures may differ.
 */
function runFile(tree: string, file: string): Timing[] {
  const directory = join(tree, 'benchmarks', 'micro')
  const args = [...process.execArgv, join(directory, 'run-file.ts'), join(directory, file)]
  try {
    const options = { cwd: tree, encoding: 'utf8', stdio: 'pipe' } as const
    return JSON.parse(execFileSync(process.execPath, args, options)) as Timing[]
  } catch (cause) {
    if (tree === resolve('.')) throw cause
    return []
  }
}

function formatRow(
  name: string,
  ours: readonly number[],
  baselineTimings: readonly number[] | undefined,
): string {
  const { median, min, max } = computeSpread(ours)
  const range = `${formatNumber(min)}–${formatNumber(max)}`
  const timing = `${formatNumber(median).padStart(10)} ns  (${range})`
  const text = `${name.padEnd(48)} ${timing}`
  if (baselineTimings === undefined) return text
  const ratio = computeSpread(
    ours.map((value, round) => value / (baselineTimings[round] ?? Number.NaN)),
  )
  const ratioRange = `${ratio.min.toFixed(2)}–${ratio.max.toFixed(2)}`
  return `${text.padEnd(86)} ${ratio.median.toFixed(2)}× the other commit's (${ratioRange})`
}

function formatNumber(value: number): string {
  return value.toFixed(value < 100 ? 1 : 0)
}

await runBenchmark(main)
