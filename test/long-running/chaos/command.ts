import { randomSeed, type CampaignCommand, type Flags } from '../command.ts'
import { CLEAN_REQUESTS, runCampaign } from './campaign.ts'

export const CHAOS: CampaignCommand = {
  name: 'chaos',
  summary: 'Breaks connections between client, node, agent and service at any byte.',
  flags: {
    minutes: { value: 'n', help: 'how long', default: '1' },
    seed: { value: 'n', help: 'repeats a run' },
  },
  run,
}

const PROGRESS_EVERY_MS = 10_000

async function run(flags: Flags): Promise<boolean> {
  const seed = flags.seed('seed', randomSeed)
  const deadlineMs = performance.now() + flags.number('minutes') * 60_000
  let sent = 0
  const progress = setInterval(() => {
    const { heapUsed, rss } = process.memoryUsage()
    const heapMb = Math.round(heapUsed / 1e6)
    console.log(`${sent} requests, heap ${heapMb} MB, RSS ${Math.round(rss / 1e6)} MB`)
  }, PROGRESS_EVERY_MS)
  console.log(`seed ${seed}`)
  const report = await runCampaign({
    seed,
    clients: 24,
    shouldContinue: (requests) => {
      sent = requests
      return performance.now() < deadlineMs
    },
  })
  clearInterval(progress)
  console.log(JSON.stringify(report, null, 2))
  const leaks = Object.values(report.leftovers).some((left) => left !== 0)
  const holds = !leaks && report.verdicts.wrong === 0 && report.cleanAnswers >= CLEAN_REQUESTS
  console.log(holds ? 'no leaks, and every complete response was correct' : 'FAILED')
  return holds
}
