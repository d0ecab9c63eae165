import { spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { TwoSwitchNetwork, whyNoSlowConnections } from '../../support/network/network-namespaces.ts'
import { type CampaignCommand, randomSeed } from '../command.ts'
import { checkHistories, type Operation } from '../linearizability/porcupine.ts'

export const QUORUM_FAULTS: CampaignCommand = {
  name: 'quorum:faults',
  summary: 'Checks that conditional writes to real processes are linearizable under faults.',
  flags: {
    minutes: { value: 'n', help: 'how long to inject faults', default: '10' },
    nodes: { value: 'n', help: 'the size of the cluster', default: '3' },
    seed: { value: 'n', help: 'repeats the sequence of faults' },
    piko: { value: 'file', help: 'the build to test', default: 'build/piko.cjs' },
  },
  findMissingPrerequisite: whyNoSlowConnections,
  run(flags) {
    const [minutes, seed] = [flags.number('minutes'), flags.seed('seed', randomSeed)]
    // Fail before the run if the checker cannot be built.
    checkHistories([[]])
    const directory = mkdtempSync(join(tmpdir(), 'piko-quorum-'))
    console.log(`seed ${seed}; a failed run leaves its logs and history in ${directory}`)
    const options = { program: flags.text('piko'), directory, seed, minutes }
    const hasRecovered = recordHistory(flags.number('nodes'), options)
    const file = join(directory, 'history.json')
    const hasPassed =
      existsSync(file) && isLinearizable(JSON.parse(readFileSync(file, 'utf8'))) && hasRecovered
    if (hasPassed) rmSync(directory, { recursive: true })
    return hasPassed
  },
}

/** The clients have their own host, so that they reach both sides of a partition. */
function recordHistory(nodeCount: number, options: object): boolean {
  // Ctrl-C ends only the child, so that the namespaces are removed.
  process.once('SIGINT', () => {})
  const network = new TwoSwitchNetwork(1, nodeCount, 'piko')
  try {
    const [clientHost, ...hosts] = network.hosts
    const [command, ...args] = network.runOn(clientHost)
    args.push(process.execPath, '--import', 'tsx', join(import.meta.dirname, 'record-history.ts'))
    args.push(JSON.stringify({ ...options, hosts }))
    return spawnSync(command, args, { stdio: 'inherit' }).status === 0
  } finally {
    network.remove()
  }
}

function isLinearizable(history: Operation[]): boolean {
  const counts = { ok: 0, conflict: 0, unknown: 0, read: 0 }
  for (const entry of history) counts[entry.type === 'read' ? 'read' : entry.outcome] += 1
  const [verdict] = checkHistories([history])
  console.log(`${history.length} operations: ${verdict.result}`, counts)
  if (verdict.result === 'linearizable') return counts.ok > 0 && counts.conflict > 0
  console.table(history.filter(({ key }) => key === verdict.key))
  return false
}
