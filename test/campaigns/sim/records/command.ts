import type { CampaignCommand } from '../../command.ts'
import { runRecordSeed } from './record-run.ts'

export const SIM_RECORDS: CampaignCommand = {
  name: 'sim:records',
  summary: 'Records, readiness, events and webhooks in virtual time, under faults of all kinds.',
  flags: {
    seed: { value: 'n', help: 'the first seed', default: '1' },
    runs: { value: 'n', help: 'how many seeds', default: '2000' },
  },
  run: async (flags) => {
    const [first, runs] = [flags.seed('seed', Number), flags.number('runs')]
    let failures = 0
    for (let seed = first; seed < first + runs; seed++) {
      const { violation } = await runRecordSeed(seed)
      if (violation === undefined) continue
      failures += 1
      console.log(`seed ${seed} ${violation}`)
    }
    console.log(`${runs} runs from seed ${first}, ${failures} violations`)
    return failures === 0
  },
}
