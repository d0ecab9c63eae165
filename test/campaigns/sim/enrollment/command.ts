import type { CampaignCommand } from '../../command.ts'
import { runEnrollmentSeed } from './enrollment-run.ts'

export const SIM_ENROLLMENT: CampaignCommand = {
  name: 'sim:enrollment',
  summary: 'Enrollment in virtual time, under partitions, crashes and replaced nodes.',
  flags: {
    seed: { value: 'n', help: 'the first seed', default: '1' },
    runs: { value: 'n', help: 'how many seeds', default: '2000' },
  },
  run: async (flags) => {
    const [first, runs] = [flags.seed('seed', Number), flags.number('runs')]
    const totals = new Map<string, number>()
    let failures = 0
    for (let seed = first; seed < first + runs; seed++) {
      const { violation, reached } = await runEnrollmentSeed(seed)
      for (const [what, count] of reached) totals.set(what, (totals.get(what) ?? 0) + count)
      if (violation === undefined) continue
      failures += 1
      console.log(`seed ${seed} ${violation}`)
    }
    for (const what of [...totals.keys()].sort()) console.log(`${what}: ${totals.get(what)}`)
    console.log(`${runs} runs from seed ${first}, ${failures} violations`)
    return failures === 0
  },
}
