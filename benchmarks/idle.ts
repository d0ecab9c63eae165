import { setTimeout as delay } from 'node:timers/promises'
import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { ListenerTunnel } from '../src/sdk/tunnels/listener-tunnel.ts'
import type { ListenerTunnelHandler } from '../src/sdk/tunnels/listener-tunnel-options.ts'
import { MuxSharedState } from '../src/mux/mux-connection.ts'
import { BenchError } from './bench-error.ts'
import { CORE, pinToLoadCore } from './cores.ts'
import { bindFlags, serverPorts } from './piko-pair.ts'
import { ProcessGroup } from './process-group.ts'
import { cpuUs, rssBytes } from './process-usage.ts'
import { checkRequirements } from './requirements.ts'
import { waitForPort } from './readiness.ts'
import { computeSpread } from './summary.ts'

const USAGE = `Measures what idle tunnels cost a server: memory each, processor time of keep-alives.

  npm run bench:idle -- [flags]

  --tunnels <n>   how many, each for an endpoint of its own (10000)
  --seconds <n>   how long they are watched; keep-alives come every 5 s (60)
  --piko <path>   the built program (build/piko.cjs)
`

/** How long to wait for the server to garbage-collect the memory used by the handshakes. */
const SETTLE_MS = 5_000
/** Limits concurrent connection attempts, to avoid overflowing the server's listen backlog. */
const CONCURRENT_DIALS_MAX = 200

async function main(argv: readonly string[]): Promise<void> {
  const { values } = parseArgs({
    args: [...argv],
    options: {
      tunnels: { type: 'string', default: '10000' },
      seconds: { type: 'string', default: '60' },
      piko: { type: 'string', default: 'build/piko.cjs' },
      help: { type: 'boolean', short: 'h' },
    },
  })
  if (values.help === true) {
    console.log(USAGE)
    return
  }
  checkRequirements(values.piko)
  pinToLoadCore()
  const group = new ProcessGroup()
  try {
    const ports = await serverPorts()
    const program = [process.execPath, resolve(values.piko), 'server']
    const flags = bindFlags(ports)
    const server = group.start('server', CORE.proxies, [...program, ...flags])
    await waitForPort({ name: 'server', port: ports.upstream, processes: [server] })
    const baselineBytes = rssBytes(server.pid)
    const url = `http://127.0.0.1:${ports.upstream}`
    const tunnels = await openTunnels(url, Number(values.tunnels))
    await delay(SETTLE_MS)
    reportMemory(rssBytes(server.pid) - baselineBytes, tunnels.length)
    reportKeepAliveCpu(await sampleCpuUs(server.pid, Number(values.seconds)), tunnels.length)
    for (const tunnel of tunnels) tunnel.destroy()
    await delay(SETTLE_MS)
    const retainedMb = (rssBytes(server.pid) - baselineBytes) / 1e6
    console.log(
      `${SETTLE_MS / 1_000} s after they closed the server still ` +
        `uses ${retainedMb.toFixed(0)} MB more`,
    )
  } finally {
    await group.close()
  }
}

async function openTunnels(url: string, count: number): Promise<ListenerTunnel[]> {
  const runtime = new MuxSharedState()
  const tunnels: ListenerTunnel[] = []
  const dialler = async (): Promise<void> => {
    while (tunnels.length < count) {
      const index = tunnels.length
      await new Promise<void>((resolveOpen, reject) => {
        const handler = idleHandler(resolveOpen, reject)
        const endpointId = `idle-${index}`
        const tunnel = new ListenerTunnel(
          { url, endpointId, connectTimeoutMs: 30_000, runtime },
          handler,
        )
        tunnels.push(tunnel)
        tunnel.start()
      })
      if (index % 100 === 0) process.stderr.write(`\r${index} tunnels`)
    }
  }
  await Promise.all(Array.from({ length: CONCURRENT_DIALS_MAX }, dialler))
  process.stderr.write('\r\u001B[2K')
  return tunnels
}

function idleHandler(
  onConnected: () => void,
  onRefused: (reason: Error) => void,
): ListenerTunnelHandler {
  return {
    accepted: (stream) => stream.reset(),
    onConnected: onConnected,
    onDisconnected: (reason) => console.error(`a tunnel was lost: ${reason.message}`),
    onRejected: onRefused,
  }
}

/** Returns the CPU time that the server uses in each second, in microseconds. */
async function sampleCpuUs(pid: number, seconds: number): Promise<number[]> {
  const usedUs: number[] = []
  let before = cpuUs([pid])
  for (let second = 1; second <= seconds; second += 1) {
    await delay(1_000)
    const after = cpuUs([pid])
    usedUs.push(after - before)
    before = after
    process.stderr.write(`\rwatching, ${second} of ${seconds} s`)
  }
  process.stderr.write('\r\u001B[2K')
  return usedUs
}

function reportMemory(bytes: number, count: number): void {
  const kbPerTunnel = bytes / count / 1_024
  console.log(`${count} idle tunnels: ${kbPerTunnel.toFixed(1)} KB RSS each on the server`)
}

function reportKeepAliveCpu(usedUs: readonly number[], count: number): void {
  const { median, max } = computeSpread(usedUs)
  const total = usedUs.reduce((sum, us) => sum + us, 0)
  const coreFraction = total / (usedUs.length * 1e6)
  const perTunnelUs = (total / usedUs.length / count) * 30
  console.log(
    `keep-alives take ${(coreFraction * 100).toFixed(2)} % of a core, ` +
      `${perTunnelUs.toFixed(0)} µs a tunnel in 30 s; ` +
      `in one second ${(median / 1_000).toFixed(0)} ms, ${(max / 1_000).toFixed(0)} ms at most`,
  )
}

// Exit on a signal, so that the exit handler of `ProcessGroup` kills the child processes.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130))

try {
  await main(process.argv.slice(2))
} catch (error) {
  console.error(error instanceof BenchError ? `bench: ${error.message}` : error)
  process.exitCode = 1
}
