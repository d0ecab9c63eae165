import { UsageError } from '../command.ts'
import type { CampaignCommand, Flags } from '../command.ts'
import { runCell } from './cell.ts'
import type { CellReport, Latency } from './cell.ts'
import { ROWS } from './rows.ts'
import type { Row } from './rows.ts'
import { Services, whyNoServices } from './services.ts'
import { Testbed, WAYS } from './testbed.ts'
import type { Way } from './testbed.ts'

/** A quiet client's median must stay below the first, or below so many times its quiet median. */
const MEDIAN_MAX_MS = 50
const SLOWDOWN_MAX = 10

export const ATTACK: CampaignCommand = {
  name: 'attack',
  summary: 'Checks that no noisy client hurts the quiet clients beside it.',
  flags: {
    rows: { value: 'names', help: 'only these, separated by commas; http2-* chooses several' },
    ways: { value: 'names', help: `only these of ${WAYS.join(', ')}` },
    seconds: { value: 'n', help: 'length of the noise in each cell', default: '2' },
    piko: { value: 'program', help: 'runs nodes and agents in place of this checkout' },
  },
  findMissingPrerequisite: whyNoServices,
  run,
}

async function run(flags: Flags): Promise<boolean> {
  const rows = chosenRows(flags.text('rows') ?? '*')
  const ways = flags.choice('ways', WAYS)
  const options = { rows, ms: flags.number('seconds') * 1_000, program: flags.text('piko') }
  const services = await Services.start()
  console.log('Medians in ms of the quiet clients: beside the noise / without it.\n')
  console.log(line(['row', 'way', 'requests', 'same', 'other', 'RSS', 'verdict']))
  let missed = 0
  for (const way of ways) missed += await runColumn(services, way, options)
  services.stop()
  console.log(missed === 0 ? '\nno cell missed' : `\ncells that missed: ${missed}`)
  return missed === 0
}

interface ColumnOptions {
  readonly rows: readonly Row[]
  readonly ms: number
  readonly program: string | undefined
}

/** Returns the number of cells that missed. */
async function runColumn(services: Services, way: Way, options: ColumnOptions): Promise<number> {
  let testbed: Testbed | undefined
  let missed = 0
  for (const row of options.rows) {
    if (row.endpoint === 'listed' && services.names.unavailableReason !== undefined) {
      console.log(`${line([row.name, way])}  skipped: ${services.names.unavailableReason}`)
      continue
    }
    testbed ??= await Testbed.start(services, way, options.program)
    const report = await runCell(testbed, row, options.ms)
    const misses = missesOf(report)
    console.log(line([row.name, way, ...figuresOf(report), misses.length > 0 ? 'MISS' : 'ok']))
    if (misses.length === 0) continue
    for (const miss of misses) console.log(`    ${miss}`)
    missed += 1
    // A ban or a backlog would make the next cell miss, too.
    await testbed.stop()
    testbed = undefined
  }
  await testbed?.stop()
  return missed
}

function chosenRows(patterns: string): Row[] {
  return patterns.split(',').flatMap((pattern) => {
    const found = ROWS.filter(({ name }) =>
      pattern.endsWith('*') ? name.startsWith(pattern.slice(0, -1)) : name === pattern,
    )
    if (found.length > 0) return found
    throw new UsageError(`--rows takes ${ROWS.map(({ name }) => name).join(', ')}, not ${pattern}`)
  })
}

function missesOf({ failures, same, other }: CellReport): string[] {
  const isSlow = ({ medianMs, quietMs }: Latency) =>
    medianMs >= Math.max(MEDIAN_MAX_MS, SLOWDOWN_MAX * quietMs)
  return [
    ...[...new Set(failures)].map((one) => {
      const count = failures.filter((failure) => failure === one).length
      return count === 1 ? one : `${count} × ${one}`
    }),
    ...(isSlow(same) ? ['the client of the same endpoint is slow'] : []),
    ...(isSlow(other) ? ['the client of the other endpoint is slow'] : []),
  ]
}

function figuresOf({ requests, same, other, rssGrowthBytes }: CellReport): string[] {
  const both = ({ medianMs, quietMs }: Latency) => `${medianMs.toFixed(1)}/${quietMs.toFixed(1)}`
  return [`${requests}`, both(same), both(other), `+${(rssGrowthBytes / 1e6).toFixed(0)} MB`]
}

function line([name = '', ...cells]: readonly string[]): string {
  return name.padEnd(28) + cells.map((cell) => cell.padStart(12)).join('')
}
