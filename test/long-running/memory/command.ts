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
  workers: { client: 'download', workers: 2, nodeMib: 768 },
  uploads: { client: 'upload' },
  websockets: { client: 'webSocket' },
  forward: { client: 'tcp' },
  uplink: { client: 'download', hasSlowUplink: true, byteCount: 300_000 },
}

const SCENARIOS = {
  ramp: { client: 'download', count: 1_000, rate: 1_000 / 60, finisherCount: Infinity },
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

/** Default socket buffers hold megabytes on loopback, so transfers must be larger to fill them. */
const DEFAULT_BUFFERS_BYTES = 20_000_000

const NAMESPACE_VARIABLE = 'PIKO_TEST_IN_NAMESPACE'

export const MEMORY: CampaignCommand = {
  name: 'memory',
  summary: "Checks that slow clients cannot exhaust the memory of the charts' default limits.",
  flags: {
    scenarios: { value: 'names', help: `some of ${Object.keys(SCENARIOS).join(', ')}` },
    buffers: {
      value: 'kind',
      help: 'socket buffers: small (128 KiB) or default',
      default: 'small',
    },
    program: { value: 'path', help: 'the bundle to test', default: 'build/piko.cjs' },
  },
  findMissingPrerequisite: () => whyNoNamespaces() ?? whyNoMemoryGroups(),
  async run(flags) {
    const hasSmallBuffers = flags.choice('buffers', ['small', 'default'])[0] === 'small'
    const names = flags.choice('scenarios', Object.keys(SCENARIOS))
    if (process.env[NAMESPACE_VARIABLE] === undefined) return rerunInNamespace(hasSmallBuffers)
    console.log(`Node ${process.version}. Memory is the peak in MiB, plus socket buffers.`)
    let hasPassed = true
    for (const name of names) {
      const scenario = {
        ...SCENARIOS[name],
        ...(!hasSmallBuffers && { byteCount: DEFAULT_BUFFERS_BYTES, finisherCount: 10 }),
      }
      const result = await runScenario(flags.text('program'), scenario)
      const failures = findFailures(name, scenario, result)
      const probes = `${(result.answeredShare * 100).toFixed(1)}% of probes`
      console.log(
        name.padEnd(16),
        [result.memory.join(', '), JSON.stringify(result.outcomes), probes, ...failures].join('; '),
      )
      hasPassed &&= failures.length === 0
    }
    return hasPassed
  },
}

function findFailures(name, { count }, { outcomes, answeredShare, hasRecovered, deadPrograms }) {
  return [
    ...deadPrograms.map((program) => `the ${program} died`),
    (outcomes.damaged ?? outcomes.hung) && 'transfers were neither intact nor aborted',
    name === 'ramp' &&
      outcomes.intact + (outcomes.cancelled ?? 0) !== count &&
      'downloads were cut or refused',
    count === 1_000 && answeredShare < 0.99 && 'small requests failed',
    !hasRecovered && 'no recovery after the load',
  ]
    .filter(Boolean)
    .map((failure) => `FAILED: ${failure}`)
}

/** Small buffers keep thousands of stalled transfers from filling the machine's TCP memory. */
function rerunInNamespace(hasSmallBuffers) {
  const limits = ['rmem', 'wmem'].map(
    (name) => `echo 4096 65536 131072 > /proc/sys/net/ipv4/tcp_${name}`,
  )
  const script = ['ip link set lo up mtu 1500', ...(hasSmallBuffers ? limits : []), 'exec "$@"']
  const command = [process.execPath, ...process.execArgv, ...process.argv.slice(1)]
  const { status } = spawnSync(
    'unshare',
    ['-n', 'sh', '-c', script.join(' && '), 'sh', ...command],
    {
      stdio: 'inherit',
      env: { ...process.env, [NAMESPACE_VARIABLE]: '1' },
    },
  )
  return status === 0
}
