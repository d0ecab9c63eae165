import { readFileSync } from 'node:fs'
import { cpus } from 'node:os'
import { resolve } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { runBenchmark } from './run-benchmark.ts'
import { pinTo } from './cores.ts'
import { freePorts } from './free-ports.ts'
import { startOrigin } from './nginx.ts'
import { buildCurrentCommands, serverPorts, type ServerPorts } from './piko-pair.ts'
import { ProcessGroup } from './process-group.ts'
import { cpuUs, withDescendants } from './process-usage.ts'
import { waitForHttpOk, waitForPort } from './readiness.ts'
import { checkRequirements } from './requirements.ts'
import { buildPlans, type Plan } from './scaling-plan.ts'
import { computeSpread } from './summary.ts'
import { wrkLoad } from './wrk-load.ts'

const USAGE = `Measures what a node carries with one worker, two, four, … on this machine.

  npm run bench:scaling -- [flags]

  --workers <list>      numbers of workers: 1,2,8 (powers of two, up to half of the cores)
  --connections <n>     connections of clients for each worker (128)
  --seconds <n>         length of one sample (5)
  --rounds <n>          samples of each number (3)
  --piko <path>         the built program (build/piko.cjs)

The node has as many cores as workers; the agent, the service and the load have the others. With
fewer cores than that they share, and the table says so.
`

/**
 * The warm-up before each sample, during which connections open and the JIT compiler optimizes the
 * code.
 */
const WARM_UP_SECONDS = 2

const CELL = { kind: 'requests', name: 'scaling', sizeBytes: 1_024, fields: [] } as const

interface Sample {
  /** The node's CPU time per request, summed over all its processes. */
  readonly cpuUs: number
  /** Requests per second. */
  readonly rate: number
  readonly failed: number
}

async function main(argv: readonly string[]): Promise<void> {
  const { values } = parseArgs({
    args: [...argv],
    options: {
      workers: { type: 'string' },
      connections: { type: 'string', default: '128' },
      seconds: { type: 'string', default: '5' },
      rounds: { type: 'string', default: '3' },
      piko: { type: 'string', default: 'build/piko.cjs' },
      help: { type: 'boolean', short: 'h' },
    },
  })
  if (values.help === true) {
    console.log(USAGE)
    return
  }
  checkRequirements(values.piko)
  const cores = allowedCores()
  const plans = buildPlans(cores, values.workers?.split(',').map(Number))
  const samples = new Map(plans.map((plan) => [plan, [] as Sample[]]))
  const options = {
    piko: resolve(values.piko),
    connections: Number(values.connections),
    seconds: Number(values.seconds),
  }
  // Interleave the worker counts, so that changes in machine speed affect all of them equally.
  for (let round = 1; round <= Number(values.rounds); round++) {
    for (const plan of plans) {
      console.error(`round ${round} of ${values.rounds}, workers: ${plan.workers}`)
      samples.get(plan)?.push(await measure(plan, options))
    }
  }
  console.log(`\n${cores.length} × ${cpus()[0]?.model ?? 'unknown processor'}\n`)
  print(samples)
}

interface MeasureOptions {
  readonly piko: string
  readonly connections: number
  readonly seconds: number
}

async function measure(
  plan: Plan,
  { piko, connections, seconds }: MeasureOptions,
): Promise<Sample> {
  const group = new ProcessGroup()
  try {
    const { port, header, node } = await startPiko(group, plan, piko)
    pinTo(plan.others)
    const load = async (forSeconds: number) =>
      wrkLoad(
        { port, header },
        { ...CELL, connections: connections * plan.workers },
        forSeconds,
        plan.others.length,
      )
    await load(WARM_UP_SECONDS)
    const pids = withDescendants([node.pid])
    const beforeUs = cpuUs(pids)
    const { requests, durationUs, failed } = await load(seconds)
    const usedUs = cpuUs(pids) - beforeUs
    return { cpuUs: usedUs / requests, rate: (requests / durationUs) * 1e6, failed }
  } finally {
    await group.close()
  }
}

/**
 * Starts a node, an agent with the same number of workers, and the origin. Resolves once they are
 * ready to serve requests.
 */
async function startPiko(group: ProcessGroup, plan: Plan, piko: string) {
  const ports = await serverPorts()
  const { backend } = await freePorts('backend')
  const flags = ['--workers', String(plan.workers)]
  const commands = buildCurrentCommands({ piko, serverFlags: flags, agentFlags: flags })
  const { header } = commands
  const port = ports.proxy
  const origin = startOrigin(group, plan.others, backend)
  const node = group.start('node', plan.node, commands.server(ports))
  await waitForPort({ name: 'node', port, processes: [node] })
  const agent = group.start('agent', plan.others, commands.agent(ports, backend))
  await waitForHttpOk({ name: 'agent', port, header, processes: [node, agent, origin] })
  await waitForTunnels(ports, plan.workers)
  return { port, header, node }
}

/** Waits until every agent worker has opened its tunnel. */
async function waitForTunnels({ admin }: ServerPorts, count: number): Promise<void> {
  const read = async (): Promise<number> => {
    const response = await fetch(`http://127.0.0.1:${admin}/status/upstream/endpoints`)
    return ((await response.json()) as Readonly<Record<string, number>>)['bench'] ?? 0
  }
  while ((await read()) < count) await delay(50)
}

/** Returns the CPU cores in this process's affinity mask. */
function allowedCores(): number[] {
  const [, list = ''] =
    /^Cpus_allowed_list:\s+(\S+)$/m.exec(readFileSync('/proc/self/status', 'utf8')) ?? []
  return list.split(',').flatMap((range) => {
    const [first = 0, last = first] = range.split('-').map(Number)
    return Array.from({ length: last - first + 1 }, (_, index) => first + index)
  })
}

const COLUMNS = [
  'workers',
  'requests/s',
  'CPU µs/request',
  'to the first',
  'could carry/s',
  'failed',
]

function print(samples: ReadonlyMap<Plan, readonly Sample[]>): void {
  const getMedianCpuUs = (planSamples: readonly Sample[]): number =>
    computeSpread(planSamples.map((sample) => sample.cpuUs)).median
  const baselineUs = getMedianCpuUs([...samples.values()][0] ?? [])
  const rows = Array.from(samples, ([{ workers, isShared }, planSamples]) => {
    const costUs = getMedianCpuUs(planSamples)
    const cells = [
      workers,
      Math.round(computeSpread(planSamples.map(({ rate }) => rate)).median),
      Math.round(costUs),
      `${(costUs / baselineUs).toFixed(2)}×`,
      Math.round((workers * 1e6) / costUs),
      planSamples.reduce((sum, { failed }) => sum + failed, 0),
    ]
    return [...cells.map(String), isShared ? 'shared its cores with the load' : '']
  })
  for (const row of [COLUMNS, ...rows]) {
    console.log(row.map((cell, column) => cell.padStart(COLUMNS[column]?.length ?? 0)).join('  '))
  }
  console.log('\ncould carry/s: what the node would carry if its cores did nothing else.')
}

await runBenchmark(main)
