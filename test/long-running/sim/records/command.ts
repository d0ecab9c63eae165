import type { CampaignCommand } from '../../command.ts'
import { runAbsenceSeed } from './absence-run.ts'
import { type RecordResult, runRecordSeed } from './record-run.ts'

export const SIM_RECORDS = seedsCommand(
  'sim:records',
  'Records, readiness, events and webhooks in virtual time, under faults of all kinds.',
  runRecordSeed,
)

export const SIM_ABSENCES = seedsCommand(
  'sim:absences',
  'Records over months of virtual time, with absences, failed starts and clocks that jump.',
  runAbsenceSeed,
)

export function seedsCommand(
  name: string,
  summary: string,
  runSeed: (seed: number) => Promise<RecordResult>,
): CampaignCommand {
  return {
    name,
    summary,
    flags: {
      seed: { value: 'n', help: 'the first seed', default: '1' },
      runs: { value: 'n', help: 'how many seeds', default: '2000' },
    },
    run: async (flags) => {
      const [first, runs] = [flags.seed('seed', Number), flags.number('runs')]
      const reached = new Map<string, number>()
      let failures = 0
      for (let seed = first; seed < first + runs; seed++) {
        const result = await runSeed(seed)
        for (const key of result.reached.keys()) reached.set(key, (reached.get(key) ?? 0) + 1)
        if (result.violation === undefined) continue
        failures += 1
        console.log(`seed ${seed} ${result.violation}`)
      }
      for (const [situation, count] of reached) console.log(`${count} runs reached: ${situation}`)
      console.log(`${runs} runs from seed ${first}, ${failures} violations`)
      return failures === 0
    },
  }
}
