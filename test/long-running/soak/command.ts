import type { CampaignCommand, Flags } from '../command.ts'
import { whyNoHaproxy } from '../cluster/haproxy.ts'
import { runCampaign } from './campaign.ts'
import type { PhaseReport } from './ledger.ts'

export const SOAK: CampaignCommand = {
  name: 'soak',
  summary: 'Restarts and kills the nodes of a cluster under load behind haproxy.',
  flags: {
    rounds: { value: 'n', help: 'how often each node is restarted', default: '2' },
    rate: { value: 'n', help: 'requests per second', default: '350' },
    workers: { value: 'n', help: 'worker processes of each node', default: '1' },
    grace: { value: 'n', help: 'seconds that a node has to stop', default: '20' },
  },
  findMissingPrerequisite: whyNoHaproxy,
  run,
}

async function run(flags: Flags): Promise<boolean> {
  const startedMs = performance.now()
  const report = await runCampaign({
    rate: flags.number('rate'),
    rounds: flags.number('rounds'),
    shutdownDelayMs: 2_000,
    workers: flags.number('workers'),
    gracePeriodMs: flags.number('grace') * 1_000,
    kills: true,
    say: (line) => console.log(line),
  })
  const seconds = (performance.now() - startedMs) / 1_000
  const total = Object.values(report.done).reduce((sum, count) => sum + count, 0)
  console.log(`\nstopped in order:`)
  for (const phase of report.orderly) print(phase)
  console.log(`\nkilled:`)
  for (const phase of report.killed) print(phase)
  console.log(`\n${total} done in ${Math.round(seconds)} s: ${JSON.stringify(report.done)}`)
  console.log(`${report.orders} orders, ${report.duplicates.length} of them more than once`)
  const failed = report.orderly.reduce((sum, phase) => sum + phase.failed, 0)
  const holds = failed === 0 && report.duplicates.length === 0
  console.log(holds ? 'no request failed during orderly stops' : `FAILED: ${failed} failures`)
  return holds
}

function print({ name, done, failed, lastFailureMs, failuresByCause, longestGapMs }: PhaseReport) {
  const gaps = Object.entries(longestGapMs).map(([endpoint, ms]) => `${endpoint} ${ms} ms`)
  const when = failed > 0 ? `, the last after ${lastFailureMs} ms` : ''
  console.log(`${name}: ${done} done, ${failed} failed${when}; longest gap ${gaps.join(', ')}`)
  for (const [cause, count] of Object.entries(failuresByCause)) console.log(`  ${count} × ${cause}`)
}
