import type { CampaignCommand, Flags } from '../command.ts'
import { ATTACKS } from './attacks.ts'
import { Siege, type SiegeReport } from './siege.ts'

const RSS_GROWTH_MAX = 128 * 1024 * 1024
const RECOVERY_MAX_MS = 5_000

/** Until V8 has compiled a request's path, the quiet p99 is high enough to hide an attack. */
const WARM_UP_REQUESTS = 12_000

export const ATTACK: CampaignCommand = {
  name: 'attack',
  summary: 'Attacks a node with default limits while healthy clients use it.',
  flags: {
    attack: { value: 'names', help: 'only these, separated by commas' },
    seconds: { value: 'n', help: 'length of each attack', default: '20' },
    quiet: { value: 'n', help: 'seconds without an attack before each', default: '10' },
    rate: { value: 'n', help: 'requests of healthy clients per second', default: '200' },
  },
  run,
}

async function run(flags: Flags): Promise<boolean> {
  const names = flags.choice(
    'attack',
    ATTACKS.map(({ name }) => name),
  )
  const siege = await Siege.begin({
    rate: flags.number('rate'),
    attackMs: flags.number('seconds') * 1_000,
    quietMs: flags.number('quiet') * 1_000,
    patienceMs: 2 * RECOVERY_MAX_MS,
    pinned: true,
  })
  const warmUpSeconds = Math.ceil(WARM_UP_REQUESTS / flags.number('rate'))
  console.log(`warming up for ${warmUpSeconds} s`)
  await siege.listen(warmUpSeconds * 1_000)
  console.log(row(['attack', 'requests', 'failed', 'quiet p99', 'p50', 'p99', 'RSS', 'recovery']))
  const misses: string[] = []
  for (const attack of ATTACKS.filter(({ name }) => names.includes(name))) {
    const report = await siege.withstand(attack)
    misses.push(...missedBy(report).map((miss) => `${attack.name}: ${miss}`))
    console.log(rowOf(report))
  }
  await siege.end()
  for (const miss of misses) console.log(`MISSED ${miss}`)
  console.log(misses.length === 0 ? 'the node withstood all attacks' : `${misses.length} missed`)
  return misses.length === 0
}

function missedBy({ failures, p99Ms, quietP99Ms, rssGrowthBytes, recoveryMs }: SiegeReport) {
  return [
    ...Object.entries(failures).map(([failure, count]) => `${count} × ${failure}`),
    ...(p99Ms <= 2 * quietP99Ms ? [] : [`p99 is ${(p99Ms / quietP99Ms).toFixed(1)} × quiet`]),
    ...(rssGrowthBytes <= RSS_GROWTH_MAX ? [] : ['RSS']),
    ...(recoveryMs <= RECOVERY_MAX_MS ? [] : ['recovery']),
  ]
}

function rowOf(report: SiegeReport): string {
  const failed = Object.values(report.failures).reduce((sum, count) => sum + count, 0)
  return row([
    report.attack,
    `${report.requests}`,
    `${failed}`,
    `${report.quietP99Ms.toFixed(2)} ms`,
    `${report.p50Ms.toFixed(2)} ms`,
    `${report.p99Ms.toFixed(2)} ms`,
    `${(report.rssGrowthBytes / 1e6).toFixed(0)} MB`,
    `${(report.recoveryMs / 1_000).toFixed(1)} s`,
  ])
}

function row([name = '', ...cells]: readonly string[]): string {
  return name.padEnd(24) + cells.map((cell) => cell.padStart(11)).join('')
}
