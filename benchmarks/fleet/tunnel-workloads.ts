import { setTimeout as delay } from 'node:timers/promises'
import { TlsSetup } from '../../test/support/tls/tls-setup.ts'
import { BenchError } from '../bench-error.ts'
import { CORE } from '../cores.ts'
import { createCredentials } from '../credentials.ts'
import { buildCommands, withFlags, withTls } from '../piko-pair.ts'
import { cpuUs, rssBytes } from '../process-usage.ts'
import { Deployment } from './deployment.ts'
import type { Figures, WorkloadOptions, WorkloadResult } from './workload.ts'

/** Work that a node defers by up to this long counts towards the cost of a new tunnel. */
const DEFERRED_WORK_MS = 2_000
/** Lets a node collect the garbage of the handshakes, and compile its keep-alive code. */
const SETTLE_MS = 10_000
/** A multiple of each program's keep-alive interval. */
const IDLE_SECONDS = 30

/** Connects all tunnels at once to a cold node. The programs take turns. */
export async function measureNewTunnels(
  { group, programs, tunnels, rounds: roundCount }: WorkloadOptions,
  isSecure: boolean,
): Promise<WorkloadResult> {
  const tls = isSecure ? new TlsSetup('TLS', group.directory) : undefined
  const flags = isSecure ? await createCredentials() : {}
  const rounds = Array.from({ length: roundCount }, (): Figures[] => [])
  for (const round of rounds) {
    for (const { command } of programs) {
      const commands = withTls(withFlags(buildCommands(command), flags), tls)
      const deployment = await Deployment.startNode(group, commands)
      const pids = [deployment.node.pid]
      const [startUs, startMs] = [cpuUs(pids), performance.now()]
      await deployment.connectAgent({ tunnels, core: CORE.load })
      const seconds = (performance.now() - startMs) / 1_000
      await delay(DEFERRED_WORK_MS)
      round.push({ 'node CPU µs/tunnel': (cpuUs(pids) - startUs) / tunnels, seconds })
      await deployment.stop()
    }
  }
  return { title: `${tunnels} new tunnels${isSecure ? ', TLS and token' : ''}`, rounds }
}

/** Watches the idle tunnels of all programs simultaneously, for one long sample. */
export async function measureIdleTunnels(options: WorkloadOptions): Promise<WorkloadResult> {
  const { group, programs, tunnels, seconds = IDLE_SECONDS } = options
  const runs = []
  for (const { command } of programs) {
    const deployment = await Deployment.startNode(group, buildCommands(command))
    runs.push({ deployment, emptyBytes: rssBytes(deployment.node.pid) })
    await deployment.connectAgent({ tunnels, core: CORE.load })
  }
  await delay(SETTLE_MS)
  const round = await Promise.all(
    runs.map(async ({ deployment, emptyBytes }) => {
      const { pid } = deployment.node
      const startUs = cpuUs([pid])
      await delay(seconds * 1_000)
      return {
        'node CPU µs/tunnel/s': (cpuUs([pid]) - startUs) / tunnels / seconds,
        'node RSS KiB/tunnel': (rssBytes(pid) - emptyBytes) / tunnels / 1_024,
      }
    }),
  )
  for (const { deployment } of runs) {
    if ((await deployment.countEndpoints()) < tunnels) throw new BenchError('tunnels were lost')
    await deployment.stop()
  }
  return { title: `${tunnels} idle tunnels`, rounds: [round] }
}
