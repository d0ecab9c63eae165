import { spawnSync } from 'node:child_process'
import { whyNoChromium } from '../../support/pages/browser.ts'
import { whyNoPostgres } from '../../support/servers/database-server.ts'
import { whyNoNamespaces } from '../../support/network/network-namespaces.ts'
import { whyNoSshd } from '../../support/servers/sshd.ts'
import type { CampaignCommand, Flags } from '../command.ts'
import { whyNoHaproxy } from '../cluster/haproxy.ts'
import { SCENARIOS } from './scenarios.ts'
import { Testbed } from './testbed.ts'
import { runTrial } from './trial.ts'

const NAMES = Object.keys(SCENARIOS)
const PREREQUISITES = [
  whyNoNamespaces,
  whyNoHaproxy,
  whyNoSshd,
  whyNoRsync,
  whyNoPostgres,
  whyNoChromium,
]

export const RESUME: CampaignCommand = {
  name: 'resume',
  summary: 'Keeps ssh, rsync, psql and a WebSocket open across restarts and address changes.',
  flags: {
    scenarios: { value: 'names', help: `any of ${NAMES.join(',')}; default: all` },
    log: { value: 'file', help: 'appends the output of all programs to this file' },
  },
  findMissingPrerequisite: () => PREREQUISITES.map((check) => check()).find(Boolean),
  run,
}

async function run(flags: Flags): Promise<boolean> {
  // The testbed's exit hook removes its programs and namespaces.
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))
  let hasPassed = true
  for (const name of flags.choice('scenarios', NAMES)) {
    console.log(name)
    const testbed = new Testbed(flags.text('log'))
    if (!(await runTrial(testbed, SCENARIOS[name]))) hasPassed = false
    testbed.remove()
  }
  return hasPassed
}

function whyNoRsync(): string | undefined {
  const { error } = spawnSync('rsync', ['--version'])
  return error === undefined ? undefined : 'rsync is not installed (apt-get install rsync)'
}
