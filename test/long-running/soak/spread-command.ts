import type { CampaignCommand, Flags } from '../command.ts'
import { BALANCE, whyNoHaproxy, type Balance } from '../cluster/haproxy.ts'
import { runSpread, SPREAD_EVENTS, type SpreadEvent, type SpreadOutcome } from './spread-trial.ts'

export const SOAK_SPREAD: CampaignCommand = {
  name: 'soak:spread',
  summary: 'Checks that the tunnels of each listener lead to different nodes 10 s after an event.',
  flags: {
    balance: { value: 'names', help: `only these of ${BALANCE.join(', ')}` },
    events: { value: 'names', help: `only these of ${Object.keys(SPREAD_EVENTS).join(', ')}` },
    listeners: { value: 'n', help: 'listeners of the agent', default: '60' },
    times: { value: 'n', help: 'how often each event happens', default: '20' },
    minutes: { value: 'n', help: 'no new event after this time', default: '60' },
    rate: { value: 'n', help: 'GETs per second', default: '40' },
  },
  findMissingPrerequisite: whyNoHaproxy,
  run,
}

async function run(flags: Flags): Promise<boolean> {
  const events = flags.choice('events', Object.keys(SPREAD_EVENTS) as SpreadEvent[])
  let holds = true
  for (const balance of flags.choice('balance', BALANCE)) {
    const outcomes = await runSpread({
      balance,
      events,
      listeners: flags.number('listeners'),
      times: flags.number('times'),
      minutes: flags.number('minutes'),
      rate: flags.number('rate'),
      say: (line) => console.log(`${balance} ${line}`),
    })
    for (const event of new Set(outcomes.map((outcome) => outcome.event))) {
      report(
        balance,
        event,
        outcomes.filter((outcome) => outcome.event === event),
      )
    }
    holds &&= outcomes.every(({ onOneNode, metric, failed }) => {
      return onOneNode === 0 && metric === 0 && failed.length === 0
    })
  }
  return holds
}

function report(balance: Balance, event: SpreadEvent, outcomes: readonly SpreadOutcome[]): void {
  const most = (of: (outcome: SpreadOutcome) => number): number => Math.max(...outcomes.map(of))
  const sum = (of: (outcome: SpreadOutcome) => number): number =>
    outcomes.reduce((total, outcome) => total + of(outcome), 0)
  const mean = sum(({ dials }) => dials.meanPerSecond) / outcomes.length
  console.log(
    [
      `${balance}, ${outcomes.length} × ${event}`,
      `on one node after 10 s: ${sum(({ onOneNode }) => onOneNode)}`,
      `metric differs: ${outcomes.filter((one) => one.metric !== one.onOneNode).length}`,
      `all served after ${most(({ servedAfterMs }) => servedAfterMs)} ms at most`,
      `on two nodes after ${most(({ spreadAfterMs }) => spreadAfterMs)} ms at most`,
      `dials per second: max ${most(({ dials }) => dials.mostPerSecond)}, mean ${mean.toFixed(1)}`,
      `${sum(({ failed }) => failed.length)} of ${sum(({ gets }) => gets)} GETs failed`,
      `${sum(({ broken }) => broken)} broken by the event`,
    ].join('; '),
  )
}
