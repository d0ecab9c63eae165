import { execFile } from 'node:child_process'
import { setMaxListeners } from 'node:events'
import { loadavg } from 'node:os'
import { promisify } from 'node:util'
import { toError } from '../../src/std/errors.ts'
import { whyNoNamespaces } from '../../test/support/network-namespaces.ts'
import { BenchError } from '../bench-error.ts'
import { SEARCH_PATH } from '../requirements.ts'
import type { Figures } from './load.ts'
import { readOptions, USAGE } from './options.ts'
import type { LinksOptions } from './options.ts'
import { scriptCommand } from './path.ts'
import type { Trial } from './path.ts'
import { report } from './report.ts'
import type { RowResult } from './report.ts'
import { isSlow } from './rows.ts'
import type { Row } from './rows.ts'
import { makeTbfLink, onSide } from './tbf-link.ts'

/** How long a trial may take beyond its seconds. */
const START_SECONDS_MAX = 90

const exiting = new AbortController()
setMaxListeners(0, exiting.signal)
process.setMaxListeners(0).once('exit', () => exiting.abort())
let tbfCount = 0

/**
 * `npm run bench:links`: tunnels over slow and far links (docs/manage/benchmarks.md). The trials of
 * slow links run at the same time, the others one after the other:
 *
 *     radio ──────────────────────────────────
 *     crowd, tbf ──┤ download ┤ upload ┤ … ┤ readers
 */
async function main(argv: string[]): Promise<number> {
  const options = await readOptions(argv)
  if (options === undefined) {
    console.log(USAGE)
    return 0
  }
  const rows = options.rows.filter(canRun)
  const results = new Map(rows.filter(isSlow).map((row) => [row, runRow(row, options)]))
  await Promise.all([...results].filter(([{ load }]) => load === 'crowd').map(async ([, r]) => r))
  for (const row of rows.filter((one) => !isSlow(one))) {
    results.set(row, Promise.resolve(await runRow(row, options)))
  }
  const reports = await Promise.all(
    rows.map(async (row) => report(row, await (results.get(row) as Promise<RowResult>))),
  )
  console.log(`\nNode ${process.version}, load average ${loadavg()[0]?.toFixed(1)}`)
  console.log('Rates and times leave out the ramp, the first quarter of a trial, unless named.\n')
  for (const text of reports) console.log(text)
  return 0
}

function canRun({ name, hasTbf }: Row): boolean {
  const obstacle = hasTbf === true ? whyNoNamespaces() : undefined
  if (obstacle !== undefined) console.error(`The row ${name} is left out: ${obstacle}`)
  return obstacle === undefined
}

async function runRow(row: Row, { contenders }: LinksOptions): Promise<RowResult> {
  const running: Promise<readonly [string, Figures]>[] = []
  for (const [name, programs] of contenders) {
    if (programs === undefined && row.link === undefined) continue
    console.error(`${row.name}: ${name}`)
    const figures = runTrial({ row, ...(programs && { programs }) })
    running.push(figures.then((measured) => [name, measured]))
    if (!isSlow(row)) await figures
  }
  return new Map(await Promise.all(running))
}

async function runTrial(trial: Trial): Promise<Figures> {
  const { link, hasTbf, seconds } = trial.row
  const tbf = hasTbf === true ? `piko-links-${process.pid}-${(tbfCount += 1)}` : undefined
  const near = tbf === undefined ? [] : onSide(tbf, 'near')
  const [program = '', ...args] = [...near, ...scriptCommand('run-trial.ts')]
  try {
    if (tbf !== undefined && link !== undefined) makeTbfLink(tbf, link.bytesPerSecond)
    const { stdout } = await promisify(execFile)(
      program,
      [...args, JSON.stringify({ ...trial, tbf })],
      {
        env: { ...process.env, PATH: SEARCH_PATH },
        timeout: (seconds + START_SECONDS_MAX) * 1_000,
        signal: exiting.signal,
      },
    )
    return JSON.parse(stdout) as Figures
  } catch (error) {
    return { failure: toError(error).message }
  }
}

for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130))

try {
  process.exitCode = await main(process.argv.slice(2))
} catch (error) {
  console.error(error instanceof BenchError ? `bench: ${error.message}` : error)
  process.exitCode = 1
}
