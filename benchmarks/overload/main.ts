import { writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { BenchError } from '../bench-error.ts'
import { pinToLoadCore } from '../cores.ts'
import { parseCount, splitCommandLine } from '../options.ts'
import { checkRequirements } from '../requirements.ts'
import { runBenchmark } from '../run-benchmark.ts'
import { computeSpread } from '../summary.ts'
import { alignColumns } from '../table.ts'
import { BALANCER_SCENARIOS, runBalancerTrial } from './balancer-trial.ts'
import { renderChart } from './chart.ts'
import type { Program } from './deployment.ts'
import { type Figures, PHASES, runTrial, SCENARIOS } from './trial.ts'

const CELLS = { ...SCENARIOS, ...BALANCER_SCENARIOS }
const CELL_NAMES = Object.keys(CELLS).join(',')

const USAGE = `Measures goodput at multiples of the capacity, under a CPU limit. Needs root.

  npm run bench:overload -- [flags]

  --cells <list>         the scenarios (${CELL_NAMES})
  --contenders <list>    some of piko, previous, deployed and nginx (piko)
  --rounds <n>           trials of each program, of about a minute each (3)
  --addresses <n>        client addresses that the load comes from (8)
  --piko <path>          the built program (build/piko.cjs)
  --server-flags <text>  more flags for its node
  --previous <path>      the built program of the previous release
  --deployed <path>      the executable of the Go Piko
  --chart <path>         writes the curves as SVG
`

const FLAGS = {
  cells: { type: 'string', default: CELL_NAMES },
  contenders: { type: 'string', default: 'piko' },
  rounds: { type: 'string', default: '3' },
  addresses: { type: 'string', default: '8' },
  piko: { type: 'string', default: 'build/piko.cjs' },
  'server-flags': { type: 'string', default: '' },
  previous: { type: 'string' },
  deployed: { type: 'string' },
  chart: { type: 'string' },
  help: { type: 'boolean', short: 'h' },
} as const

const COLUMNS = [
  'capacity',
  ...PHASES.map(({ load }) => `${load} ×`),
  'sent',
  'restart',
  'recovered',
  'WebSockets',
  'quiet client',
  'quiet endpoint',
  'health',
]

async function main(argv: readonly string[]): Promise<void> {
  const { values } = parseArgs({ args: [...argv], options: FLAGS })
  if (values.help === true) return console.log(USAGE)
  const { piko, previous, deployed } = values
  const serverFlags = splitCommandLine(values['server-flags'])
  const programs = select<Program>(values.contenders, {
    piko: { label: 'Piko', command: [process.execPath, resolve(piko)], serverFlags },
    ...(previous !== undefined && {
      previous: { label: 'previous release', command: [process.execPath, resolve(previous)] },
    }),
    ...(deployed !== undefined && { deployed: { label: 'Go Piko', command: [resolve(deployed)] } }),
    nginx: { label: 'nginx' },
  })
  const addressCount = parseCount('addresses', values.addresses)
  checkRequirements(piko, ['nginx', 'taskset'])
  pinToLoadCore()
  const results: Record<string, Record<string, Figures>> = {}
  for (const scenario of select(values.cells, CELLS)) {
    const hasBalancer = 'balancer' in scenario
    if (hasBalancer) checkRequirements(piko, [scenario.balancer])
    // The other contenders cannot serve agents and clients on one port.
    const series = programs
      .filter(({ command }) => !hasBalancer || command?.[0] === process.execPath)
      .map((program) => ({ program, trials: [] as Figures[] }))
    for (let round = 0; round < parseCount('rounds', values.rounds); round++) {
      for (const { program, trials } of series)
        trials.push(
          await (hasBalancer
            ? runBalancerTrial(program, scenario)
            : runTrial(program, scenario, addressCount)),
        )
    }
    const rows = series.map(({ program, trials }) => [program.label, getMedians(trials)] as const)
    if (!hasBalancer) results[scenario.title] = Object.fromEntries(rows)
    const columns = COLUMNS.filter((name) => rows.some(([, figures]) => name in figures))
    const grid = rows.map(([label, figures]) => [label].concat(formatFigures(figures, columns)))
    console.log(`${alignColumns([[scenario.title, ...columns], ...grid]).join('\n')}\n`)
  }
  if (values.chart !== undefined) writeFileSync(values.chart, renderChart(results))
}

function select<Choice>(list: string, choices: Readonly<Record<string, Choice>>): Choice[] {
  return list.split(',').map((name) => {
    const choice = choices[name]
    if (choice !== undefined) return choice
    throw new BenchError(`${name} is not one of ${Object.keys(choices).join(', ')}`)
  })
}

function getMedians(trials: readonly Figures[]): Figures {
  const getMedian = (name: string): number =>
    computeSpread(trials.map((figures) => figures[name] ?? 0)).median
  return Object.fromEntries(Object.keys(trials[0] ?? {}).map((name) => [name, getMedian(name)]))
}

function formatFigures(figures: Figures, columns: readonly string[]): string[] {
  return columns.map((name) => figures[name]?.toFixed(name === 'capacity' ? 0 : 3) ?? '–')
}

await runBenchmark(main)
