import type { CampaignCommand, Flags } from '../command.ts'
import { runPresence, type PresenceFigures } from './presence-trial.ts'

/** The most that each figure may be. */
const GOALS: Readonly<Record<keyof PresenceFigures, number>> = {
  shownAfterMs: 1_000,
  goneAfterMs: 1_000,
  searchP50Ms: 100,
  searchP95Ms: 100,
  failedRequests: 0,
  killedAfterMs: 5_000,
  forgotten: 0,
}

export const PRESENCE: CampaignCommand = {
  name: 'presence',
  summary: 'Measures how soon every node tells which endpoints and tunnels are connected.',
  flags: {
    agents: { value: 'n', help: 'agents with two tunnels for each listener', default: '50' },
    listeners: { value: 'n', help: 'listeners of each agent', default: '20' },
    endpoints: { value: 'n', help: 'endpoints in all, for the search', default: '10000' },
    rate: { value: 'n', help: 'requests per second during the search', default: '300' },
  },
  run,
}

async function run(flags: Flags): Promise<boolean> {
  const figures = await runPresence({
    agents: flags.number('agents'),
    listenersPerAgent: flags.number('listeners'),
    endpoints: flags.number('endpoints'),
    rate: flags.number('rate'),
    say: (line) => console.log(line),
  })
  let holds = true
  for (const [name, most] of Object.entries(GOALS)) {
    const figure = figures[name as keyof PresenceFigures]
    const isMet = figure <= most
    holds &&= isMet
    const verdict = isMet ? '' : '  MISSED'
    const value = String(Math.round(figure)).padStart(6)
    console.log(`${name.padEnd(15)} ${value}  ≤ ${most}${verdict}`)
  }
  return holds
}
