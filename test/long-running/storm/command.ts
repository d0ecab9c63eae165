import type { CampaignCommand, Flags } from '../command.ts'
import { whyNoHaproxy } from '../cluster/haproxy.ts'
import { PIKO } from '../cluster/process-cluster.ts'
import { runStorm } from './storm-trial.ts'

export const STORM: CampaignCommand = {
  name: 'storm',
  summary: 'Dials 30,000 tunnels at once through haproxy, then kills one of three nodes.',
  flags: {
    agents: { value: 'n', help: 'agents, each with a haproxy of its own', default: '6' },
    listeners: { value: 'n', help: 'listeners of each agent', default: '2500' },
    balance: { value: 'name', help: 'roundrobin, leastconn or random', default: 'roundrobin' },
    limit: { value: 'n', help: 'seconds in which all tunnels have to connect', default: '180' },
    watch: { value: 'n', help: 'seconds for which they have to stay then', default: '35' },
    'node-program': { value: 'file', help: 'the piko.cjs of the nodes; default: this build' },
    'agent-program': { value: 'file', help: 'the piko.cjs of the agents; default: this build' },
  },
  findMissingPrerequisite: whyNoHaproxy,
  run,
}

async function run(flags: Flags): Promise<boolean> {
  const phases = await runStorm({
    agents: flags.number('agents'),
    listenersPerAgent: flags.number('listeners'),
    balance: flags.text('balance'),
    limitMs: flags.number('limit') * 1_000,
    watchMs: flags.number('watch') * 1_000,
    nodeProgram: flags.text('node-program') ?? PIKO,
    agentProgram: flags.text('agent-program') ?? PIKO,
    say: (line) => console.log(line),
  })
  for (const { name, servedMs, completeMs, lost, usage } of phases) {
    console.log(
      `${name}: every endpoint served ${after(servedMs)}, ` +
        `all tunnels connected ${after(completeMs)}, ${lost} lost\n  ${usage}`,
    )
  }
  return phases.every(({ completeMs, lost }) => completeMs !== undefined && lost === 0)
}

function after(ms: number | undefined): string {
  return ms === undefined ? 'NEVER' : `after ${(ms / 1_000).toFixed(1)} s`
}
