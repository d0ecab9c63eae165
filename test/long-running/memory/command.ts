import { spawnSync } from 'node:child_process'
import { whyNoNamespaces } from '../../support/network/network-namespaces.ts'
import type { CampaignCommand } from '../command.ts'
import { whyNoMemoryGroups } from './memory-group.ts'
import { runScenario } from './scenario.ts'

const BURSTS = {
  downloads: { client: 'download' },
  chunked: { client: 'chunked' },
  http2: { client: 'http2' },
  relay: { client: 'download', hasRelay: true },
  workers: { client: 'download', workers: 4, nodeMib: 1_024 },
  uploads: { client: 'upload' },
  websockets: { client: 'webSocket' },
  forward: { client: 'tcp' },
  uplink: { client: 'download', hasSlowUplink: true, byteCount: 300_000 },
}

const FAST_START = { count: 1_000, rate: 50, fastBytes: 2 ** 20 }

const LONG_POLLS = { count: 3_000, rate: 500, byteCount: 1_000_000, isHeld: true }

const SCENARIOS = {
  ramp: { client: 'download', ...FAST_START, byteCount: 4_000_000, finisherCount: Infinity },
  players: { client: 'download', ...FAST_START },
  stalls: { client: 'upload', ...FAST_START, stalls: true },
  'http2-stalls': { client: 'http2Upload', ...FAST_START, stalls: true },
  'reused-stalls': { client: 'reusedUpload', ...FAST_START, stalls: true },
  'long-polls': { client: 'download', ...LONG_POLLS },
  'post-long-polls': { client: 'post', ...LONG_POLLS },
  'http2-long-polls': { client: 'postToHttp2', ...LONG_POLLS },
  'retried-uploads': {
    client: 'retriedUpload',
    count: 2_000,
    rate: Infinity,
    byteCount: 2_500_000,
    stalls: true,
    holdMs: 25_000,
    nodeMib: 256,
    // A smaller agent would refuse the uploads before they fill the node.
    agentMib: 1_024,
  },
  ...Object.fromEntries(
    [1_000, 5_000].flatMap((count) =>
      Object.entries(BURSTS).map(([name, burst]) => [
        `${name}-${count}`,
        { ...burst, count, rate: 500 },
      ]),
    ),
  ),
  idle: { client: 'idle', count: 15_000, holdMs: 2_000 },
  tunnels: { client: 'tunnel', count: 15_000, holdMs: 2_000 },
}

const NAMESPACE_VARIABLE = 'PIKO_TEST_IN_NAMESPACE'

export const MEMORY: CampaignCommand = {
  name: 'memory',
  summary: "Checks that slow clients cannot exhaust the memory of the charts' default limits.",
  flags: {
    scenarios: { value: 'names', help: `some of ${Object.keys(SCENARIOS).join(', ')}` },
    fleet: {
      value: 'yes|no',
      help: 'add 1,500 tunnels, 600 quiet WebSockets and a second burst',
      default: 'no',
    },
    node: { value: 'path', help: 'the Node binary for Piko', default: process.execPath },
    program: { value: 'path', help: 'the bundle to test', default: 'build/piko.cjs' },
  },
  findMissingPrerequisite: () => whyNoNamespaces() ?? whyNoMemoryGroups(),
  async run(flags) {
    const hasFleet = flags.choice('fleet', ['yes', 'no'])[0] === 'yes'
    const command = [flags.text('node'), flags.text('program')]
    // With an older Node or a fleet, Piko only has to survive and recover.
    const mustServe = !hasFleet && command[0] === process.execPath
    const names = flags.choice('scenarios', Object.keys(SCENARIOS))
    if (process.env[NAMESPACE_VARIABLE] === undefined) return rerunInNamespace()
    console.log('Memory is the peak in MiB, including the socket buffers in parentheses.')
    let hasPassed = true
    for (const name of names) {
      const scenario = { ...SCENARIOS[name], hasFleet }
      const result = await runScenario(command, scenario)
      const failures = findFailures({ ...scenario, mustServe }, result)
      const recovery = `recovered in ${(result.recoveryMs / 1_000).toFixed(1)} s`
      const probes = `${(result.answeredShare * 100).toFixed(1)}% of probes`
      console.log(
        name.padEnd(16),
        [
          result.memory.join(', '),
          JSON.stringify(result.outcomes),
          probes,
          recovery,
          ...failures,
        ].join('; '),
      )
      hasPassed &&= failures.length === 0
    }
    return hasPassed
  },
}

function findFailures({ client, count, fastBytes, mustServe }, result) {
  const { outcomes, answeredShare, recoveryMs, deadPrograms, lostFleetCount } = result
  return [
    ...deadPrograms.map((program) => `the ${program} died or exceeded its limit`),
    (outcomes.damaged ?? outcomes.hung) && 'transfers were neither intact nor aborted',
    mustServe &&
      client === 'download' &&
      fastBytes > 0 &&
      outcomes.intact + (outcomes.cancelled ?? 0) !== count &&
      'downloads were cut or refused',
    count === 1_000 && answeredShare < 0.99 && 'small requests failed',
    lostFleetCount > 0 && `${lostFleetCount} quiet connections were closed`,
    recoveryMs === Infinity && 'no recovery after the load',
  ]
    .filter(Boolean)
    .map((failure) => `FAILED: ${failure}`)
}

/** The namespace has Ethernet's MTU, and the machine's own sysctls. */
function rerunInNamespace() {
  const script = 'ip link set lo up mtu 1500 && exec "$@"'
  const command = [process.execPath, ...process.execArgv, ...process.argv.slice(1)]
  const { status } = spawnSync('unshare', ['-n', 'sh', '-c', script, 'sh', ...command], {
    stdio: 'inherit',
    env: { ...process.env, [NAMESPACE_VARIABLE]: '1' },
  })
  return status === 0
}
