import { setTimeout as delay } from 'node:timers/promises'
import { ENDPOINT_ID } from '../piko-pair.ts'
import { kill, ProcessGroup } from '../process-group.ts'
import { withDescendants } from '../process-usage.ts'
import { capCpu } from './cpu-cap.ts'
import { deploy, type Deployment, type Program, QUIET_ENDPOINT_ID } from './deployment.ts'
import { createDialer, type Dial } from './dialer.ts'
import { DialingHttp2Client } from './dialing-http2-client.ts'
import { Http1Client } from './http1-client.ts'
import { Http2Client } from './http2-client.ts'
import { DEADLINE_MS, type Interval, type LoadClient, OpenLoop, runClosedLoop } from './load.ts'

export interface Scenario {
  readonly title: string
  readonly capped: 'node' | 'agent'
  readonly cores: number
  /** The number of closed-loop users that measure the capacity. */
  readonly userCount: number
  readonly createClient: (dial: Dial) => LoadClient
}

const REQUEST = { path: '/100', endpointId: ENDPOINT_ID }
const NODE = { capped: 'node', cores: 0.3, userCount: 64 } as const

export const SCENARIOS: Readonly<Record<string, Scenario>> = {
  tls: {
    ...NODE,
    title: 'Node, new TLS connections',
    userCount: 16,
    createClient: (dial) => new Http1Client(dial, REQUEST),
  },
  http2: {
    ...NODE,
    title: 'Node, HTTP/2 requests',
    createClient: (dial) => new Http2Client(dial, REQUEST),
  },
  pool: {
    ...NODE,
    title: 'Node, unlimited keep-alive pool',
    // Each excess request dials, so a faster node would exhaust the generator's CPU and sockets.
    cores: 0.15,
    createClient: (dial) => new Http1Client(dial, { ...REQUEST, keepsAlive: true }),
  },
  dialing: {
    ...NODE,
    title: 'Node, HTTP/2 client that dials',
    cores: 0.15,
    createClient: (dial) => new DialingHttp2Client(dial, REQUEST),
  },
  agent: {
    title: 'Agent',
    capped: 'agent',
    cores: 0.1,
    // Fewer users would not fill the agent's batches, and so understate its capacity.
    userCount: 512,
    createClient: (dial) => new Http2Client(dial, REQUEST),
  },
}

/** The load as a multiple of the capacity. The spikes count from their first second. */
export const PHASES = [
  { load: 0.5, settleSeconds: 1, seconds: 2 },
  { load: 1, settleSeconds: 2, seconds: 3 },
  { load: 2, settleSeconds: 0, seconds: 14 },
  { load: 4, settleSeconds: 0, seconds: 7 },
] as const
const RECOVERY_PHASE = { load: 0.5, settleSeconds: 5, seconds: 2 } as const

const WARM_UP_SECONDS = 18
const CAPACITY_SECONDS = 3
const PROBES_PER_SECOND = 4

/** A trial's figures by column name. All but the capacity are fractions. */
export type Figures = Readonly<Record<string, number>>

/** Measures one program in fresh processes, with load from `addressCount` loopback addresses. */
export async function runTrial(
  program: Program,
  scenario: Scenario,
  addressCount: number,
): Promise<Figures> {
  const group = new ProcessGroup()
  const addresses = Array.from({ length: addressCount }, (_, i) => `127.1.${i >> 8}.${i % 256}`)
  const clients: LoadClient[] = []
  const pids: number[] = []
  let removeCap: (() => Promise<void>) | undefined
  try {
    const deployment = await deploy(group, program)
    const client = scenario.createClient(createDialer(deployment.port, addresses))
    const probes = createProbes(deployment, scenario)
    clients.push(client, ...Object.values(probes))
    await warmUp(client, scenario, Object.values(probes))
    pids.push(...withDescendants([deployment[scenario.capped].process.pid]))
    removeCap = capCpu(pids, scenario.cores)
    const capacity = await runClosedLoop(client, scenario.userCount, CAPACITY_SECONDS)
    return { capacity, ...(await runPhases(new OpenLoop(client), capacity, probes)) }
  } finally {
    for (const client of clients) client.close()
    for (const pid of pids) kill(pid)
    await group.close()
    await removeCap?.()
  }
}

/**
 * Runs without the CPU limit, under which compiling would take longer than the trial. Some clients
 * give up, so that the code for that is compiled too.
 */
async function warmUp(
  client: LoadClient,
  { userCount }: Scenario,
  probes: readonly LoadClient[],
): Promise<void> {
  const runBursts = async (): Promise<void> => {
    for (const deadlineMs of [400, 50, 400, 100, 20, 300]) {
      await delay(1_500)
      await runClosedLoop(client, 8 * userCount, 0.1, deadlineMs)
    }
  }
  await Promise.all([
    runClosedLoop(client, userCount, WARM_UP_SECONDS),
    runBursts(),
    ...probes.map(async (probe) => new OpenLoop(probe).run(PROBES_PER_SECOND, WARM_UP_SECONDS)),
  ])
}

function createProbes(deployment: Deployment, { capped }: Scenario): Record<string, LoadClient> {
  const { port } = deployment
  const { healthPort } = deployment[capped]
  const quietRequest = { ...REQUEST, endpointId: QUIET_ENDPOINT_ID }
  const healthRequest = { ...REQUEST, path: capped === 'node' ? '/ready' : '/health' }
  return {
    'quiet client': new Http1Client(createDialer(port, ['127.2.0.1']), REQUEST),
    'quiet endpoint': new Http2Client(createDialer(port, ['127.1.0.0']), quietRequest, 1),
    ...(healthPort !== undefined && {
      health: new Http1Client(createDialer(healthPort, ['127.0.0.1'], false), healthRequest),
    }),
  }
}

async function runPhases(
  loop: OpenLoop,
  capacity: number,
  probes: Record<string, LoadClient>,
): Promise<Figures> {
  const readers: Record<string, () => number> = {}
  for (const phase of [...PHASES, RECOVERY_PHASE]) {
    const { load, settleSeconds, seconds } = phase
    const startMs = performance.now() + settleSeconds * 1_000
    const interval: Interval = [startMs, startMs + seconds * 1_000]
    if (phase === RECOVERY_PHASE) readers['recovered'] = () => loop.getSuccessRatio(interval)
    else readers[`${load} ×`] = () => loop.getRate('succeededAtMs', interval) / capacity
    if (load === 4) readers['sent'] = () => loop.getRate('startedAtMs', interval) / capacity
    const probeRuns = Object.entries(load === 2 ? probes : {}).map(async ([name, probe]) => {
      const probeLoop = new OpenLoop(probe)
      readers[name] = () => probeLoop.getSuccessRatio([0, Infinity])
      return probeLoop.run(PROBES_PER_SECOND, settleSeconds + seconds)
    })
    await Promise.all([loop.run(load * capacity, settleSeconds + seconds), ...probeRuns])
  }
  await delay(DEADLINE_MS)
  return Object.fromEntries(Object.entries(readers).map(([name, read]) => [name, read()]))
}
