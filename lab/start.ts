import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { resolve } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { BenchError } from './bench-error.ts'
import { allCores } from './cores.ts'
import { bindFlags, serverPorts } from './piko-pair.ts'
import { ProcessGroup } from './process-group.ts'
import { endedChildrenCpuUs } from './process-usage.ts'
import { listening } from './readiness.ts'
import { spread } from './summary.ts'

const USAGE = `Measures what the start of a command costs, beside the start of Node. Needs Linux.

  npm run bench:start -- [flags]

  --rounds <n>    how often each command runs; they take turns (100)
  --piko <path>   the built program (build/piko.cjs)
`

/** The runs of one command. */
interface Runs {
  readonly name: string
  readonly args: readonly string[]
  /** Until the first byte of output; without output, until the end. */
  readonly wallMs: number[]
  /** Of all runs, each to its end. Linux counts in steps of 10 ms, so only the sum is exact. */
  cpuUs: number
}

/** How often `forward stdio` may fail while the agent connects. */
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
    const all = [
      runsOf('node -e 0', ['-e', '0']),
      runsOf('piko --version', [piko, '--version']),
      runsOf('piko forward stdio', await startEndpoint(group, piko)),
    ]
    for (let round = 0; round < Number(values.rounds); round++) {
      for (const runs of all) await measure(runs)
    }
    report(all)
  } finally {
    await group.close()
  }
}

function runsOf(name: string, args: readonly string[]): Runs {
  return { name, args, wallMs: [], cpuUs: 0 }
}

/** Starts a node, an agent and a service that greets; returns the arguments that reach it. */
async function startEndpoint(group: ProcessGroup, piko: string): Promise<readonly string[]> {
  const service = createServer((socket) => socket.on('error', () => {}).end('hello\n')).unref()
  await once(service.listen(0, '127.0.0.1'), 'listening')
  const { port } = service.address() as AddressInfo
  const ports = await serverPorts()
  const start = (name: string, args: readonly string[]) =>
    group.start(name, allCores(), [process.execPath, piko, name, ...args])
  const server = start('server', bindFlags(ports))
  await listening({ name: 'server', port: ports.upstream, processes: [server] })
  start('agent', ['tcp', 'bench', `${port}`, `--connect.url=http://127.0.0.1:${ports.upstream}`])
  const args = [piko, 'forward', 'stdio', 'bench', `--connect.url=http://127.0.0.1:${ports.proxy}`]
  for (let tries = 0; tries < TRIES_MAX; tries++) {
    if ((await firstByteMs(args)) !== undefined) return args
    await delay(100)
  }
  throw new BenchError('the agent has not connected')
}

async function measure(runs: Runs): Promise<void> {
  const beforeUs = endedChildrenCpuUs()
  const wallMs = await firstByteMs(runs.args)
  if (wallMs === undefined) throw new BenchError(`${runs.name} failed`)
  runs.wallMs.push(wallMs)
  runs.cpuUs += endedChildrenCpuUs() - beforeUs
}

/**
 * Runs Node to its end; undefined when it fails. The environment is empty: NODE_EXTRA_CA_CERTS, for
 * example, can triple the start of Node, which would flatter the ratios.
 */
async function firstByteMs(args: readonly string[]): Promise<number | undefined> {
  const startMs = performance.now()
  const child = spawn(process.execPath, args, { env: {}, stdio: ['pipe', 'pipe', 'ignore'] })
  let outputMs: number | undefined
  child.stdout.on('data', () => (outputMs ??= performance.now()))
  const [code] = (await once(child, 'close')) as [number | null]
  return code === 0 ? (outputMs ?? performance.now()) - startMs : undefined
}

function report(all: readonly Runs[]): void {
  const rows = all.map(({ name, wallMs, cpuUs }) => {
    return { name, cpu: cpuUs / wallMs.length / 1_000, wall: spread(wallMs).median }
  })
  const cell = (ms: number, nodeMs = Number.NaN): string =>
    `${ms.toFixed(1)} ms ${(ms / nodeMs).toFixed(2)} ×`.padStart(20)
  const headings = ['mean CPU', 'median wall'].map((heading) => heading.padStart(20))
  console.log([`Node ${process.version}`.padEnd(20), ...headings].join(''))
  for (const { name, cpu, wall } of rows) {
    console.log(name.padEnd(20) + cell(cpu, rows[0]?.cpu) + cell(wall, rows[0]?.wall))
  }
}

// The process group ends its programs when this process exits.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130))

try {
  await main(process.argv.slice(2))
} catch (error) {
  console.error(error instanceof BenchError ? `bench: ${error.message}` : error)
  process.exitCode = 1
}
