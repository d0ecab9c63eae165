import { UsageError, type CampaignCommand, type Flags } from '../command.ts'
import { allRareStates } from './rare-states.ts'
import { runSeed, type SeedResult } from './run-seed.ts'

export const SIM: CampaignCommand = {
  name: 'sim',
  summary: 'Clusters in virtual time under every fault, one run per seed.',
  flags: {
    seed: { value: 'n', help: 'one run, with its faults and its trace hash' },
    seeds: { value: 'a..b', help: 'all runs from a to b', default: '1..100' },
    minutes: { value: 'n', help: 'new seeds for this time, starting with the clock' },
  },
  run,
}

/** The seeds of a run, in order, until the last one or the end of the time. */
interface Plan {
  readonly first: number
  readonly last: number
  readonly minutes: number
}

function planOf(flags: Flags): Plan {
  if (flags.text('minutes') !== undefined) {
    const first = Math.floor(Date.now() / 1_000) % 1_000_000_000
    return { first, last: Infinity, minutes: flags.number('minutes') }
  }
  if (flags.text('seed') !== undefined) {
    const seed = flags.seed('seed', Number)
    return { first: seed, last: seed, minutes: Infinity }
  }
  const match = /^(\d+)\.\.(\d+)$/.exec(flags.text('seeds') ?? '')
  if (match === null) throw new UsageError('--seeds takes a range, as in 1..100')
  return { first: Number(match[1]), last: Number(match[2]), minutes: Infinity }
}

function report({ seed, swarm, hash, agreedMs, violation }: SeedResult): void {
  const outcome =
    violation === undefined ? `agreed after ${(agreedMs ?? 0).toFixed(0)} ms` : violation.message
  console.log(`seed ${seed}  hash ${hash}  ${outcome}`)
  console.log(`  ${swarm.ids.length} nodes; ${[...swarm.faults].join(', ') || 'no faults'}`)
  if (violation !== undefined) console.log(`  replay: npm run sim -- --seed ${seed}`)
}

function run(flags: Flags): boolean {
  const { first, last, minutes } = planOf(flags)
  const deadlineMs = performance.now() + minutes * 60_000
  const coverage = allRareStates()
  let failures = 0
  let runs = 0
  for (let seed = first; seed <= last && performance.now() < deadlineMs; seed++) {
    const result = runSeed({ seed })
    runs += 1
    coverage.add(result.coverage)
    if (result.violation !== undefined) failures += 1
    if (result.violation !== undefined || first === last) report(result)
  }
  const summary = `${runs} runs from seed ${first}, ${failures} violations`
  if (first !== last) console.log(`${summary}\n${coverage.toString()}`)
  return failures === 0
}
