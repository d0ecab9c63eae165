import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { resolve } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { BenchError } from './bench-error.ts'
import { runBenchmark } from './run-benchmark.ts'
import { allCores } from './cores.ts'
import { bindFlags, serverPorts } from './piko-pair.ts'
import { ProcessGroup } from './process-group.ts'
import { exitedChildrenCpuUs } from './process-usage.ts'
import { waitForPort } from './readiness.ts'
import { computeSpread } from './summary.ts'

const USAGE = `Measures what the start of a command costs, beside the start of Node. Needs Linux.

  npm run bench:start -- [flags]

  --rounds <n>    how often each command runs; they take turns (100)
  --piko <path>   the built program (build/piko.cjs)
`

interface Command {
  readonly args: readonly string[]
  readonly isEndless: boolean
}

/** A command and its measurements across all runs. */
interface CommandRuns extends Command {
  readonly name: string
  readonly wallMs: number[]
  /**
   * The total CPU time of all runs. Linux counts in 10 ms ticks, which is too coarse for a single
   * run.
   */
  cpuUs: number
}

/** The maximum number of `forward stdio` attempts while waiting for the agent to connect. */
const TRIES_MAX = 50

async function main(argv: readonly string[]): Promise<void> {
  const { values } = parseArgs({
    args: [...argv],
    options: {
      rounds: { type: 'string', default: '100' },
      piko: { type: 'string', default: 'build/piko.cjs' },
      help: { type: 'boolean', short: 'h' },
    },
  })
  if (values.help === true) return console.log(USAGE)
  const piko = resolve(values.piko)
  const group = new ProcessGroup()
  try {
    const allRuns = [
      createRuns('node -e 0', { args: ['-e', '0'], isEndless: false }),
      createRuns('piko --version', { args: [piko, '--version'], isEndless: false }),
      createRuns('piko forward stdio', await startEndpoint(group, piko)),
    ]
    for (let round = 0; round < Number(values.rounds); round++) {
      for (const runs of allRuns) await measure(runs)
    }
    report(allRuns)
  } finally {
    await group.close()
  }
}

function createRuns(name: string, command: Command): CommandRuns {
  return { name, ...command, wallMs: [], cpuUs: 0 }
}

/**
 * Starts a node, an agent and a TCP service that sends a greeting. Returns the `forward stdio`
 * command that connects to the service.
 */
async function startEndpoint(group: ProcessGroup, piko: string): Promise<Command> {
  const service = createServer((socket) =>
    socket
      .on('error', () => {})
      .resume()
      .write('hello\n'),
  ).unref()
  await once(service.listen(0, '127.0.0.1'), 'listening')
  const { port } = service.address() as AddressInfo
  const ports = await serverPorts()
  const start = (name: string, args: readonly string[]) =>
    group.start(name, allCores(), [process.execPath, piko, name, ...args])
  const server = start('server', bindFlags(ports))
  await waitForPort({ name: 'server', port: ports.upstream, processes: [server] })
  start('agent', ['tcp', 'bench', `${port}`, `--connect.url=http://127.0.0.1:${ports.upstream}`])
  const args = [piko, 'forward', 'stdio', 'bench', `--connect.url=http://127.0.0.1:${ports.proxy}`]
  const stdio = { args, isEndless: true }
  for (let tries = 0; tries < TRIES_MAX; tries++) {
    if ((await timeCommandMs(stdio)) !== undefined) return stdio
    await delay(100)
  }
  throw new BenchError('the agent has not connected')
}

async function measure(runs: CommandRuns): Promise<void> {
  const beforeUs = exitedChildrenCpuUs()
  const wallMs = await timeCommandMs(runs)
  if (wallMs === undefined) throw new BenchError(`${runs.name} failed`)
  runs.wallMs.push(wallMs)
  runs.cpuUs += exitedChildrenCpuUs() - beforeUs
}

/**
 * Runs Node with `args` and returns the wall-clock time until it exits, or undefined on failure. If
 * `isEndless` is set, the process is timed until its first output and then killed.
 */
async function timeCommandMs({ args, isEndless }: Command): Promise<number | undefined> {
  const startMs = performance.now()
  const child = spawn(process.execPath, args, { stdio: ['pipe', 'pipe', 'ignore'] })
  let outputMs: number | undefined
  child.stdout.once('data', () => {
    outputMs = performance.now()
    if (isEndless) child.kill('SIGKILL')
  })
  const [code] = (await once(child, 'close')) as [number | null]
  if (isEndless) return outputMs === undefined ? undefined : outputMs - startMs
  return code === 0 ? performance.now() - startMs : undefined
}

function report(allRuns: readonly CommandRuns[]): void {
  const rows = allRuns.map(({ name, wallMs, cpuUs }) => {
    return { name, cpu: cpuUs / wallMs.length / 1_000, wall: computeSpread(wallMs).median }
  })
  const cell = (ms: number, nodeMs = Number.NaN): string =>
    `${ms.toFixed(1)} ms ${(ms / nodeMs).toFixed(2)} ×`.padStart(20)
  const headings = ['mean CPU', 'median wall'].map((heading) => heading.padStart(20))
  console.log([`Node ${process.version}`.padEnd(20), ...headings].join(''))
  for (const { name, cpu, wall } of rows) {
    console.log(name.padEnd(20) + cell(cpu, rows[0]?.cpu) + cell(wall, rows[0]?.wall))
  }
  if (process.env['NODE_EXTRA_CA_CERTS'] === undefined) return
  console.log('NODE_EXTRA_CA_CERTS is set. Node reads it at each start, which lowers the ratios.')
}

await runBenchmark(main)
