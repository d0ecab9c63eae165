import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { freePorts } from '../../../benchmarks/free-ports.ts'
import { PikoProcess } from '../../../src/cli/test-cluster/piko-process.ts'
import { Balancer } from '../soak/balancer.ts'

const NODES = 3
/** What 20,000 descriptors allow. */
const BALANCER_CONNECTIONS_MAX = 9_900
/** Of the processor times in /proc. */
const TICKS_PER_SECOND = 100

export interface StormFleetOptions {
  readonly agents: number
  readonly listenersPerAgent: number
  readonly nodeProgram: string
  readonly agentProgram: string
}

/**
 * Three nodes and agents with many listeners, all with default settings. Each agent has a haproxy
 * of its own, since one process would need two descriptors for every tunnel:
 *
 *     agent 1 ──▶ haproxy 1 ─┬─▶ n1  n2  n3
 *     agent 2 ──▶ haproxy 2 ─┘
 */
export class StormFleet {
  readonly nodes: PikoProcess[] = []
  readonly agents: PikoProcess[] = []
  private readonly balancers: Balancer[] = []
  private readonly options: StormFleetOptions
  private readonly folder = mkdtempSync(join(tmpdir(), 'piko-storm-'))

  constructor(options: StormFleetOptions) {
    this.options = options
  }

  /** Starts the nodes and the balancers, and waits for the nodes. */
  async startCluster(): Promise<void> {
    const { agents, nodeProgram } = this.options
    const names = Array.from({ length: NODES * 4 + agents * 2 }, (_, i) => `p${i}`)
    const free = Object.values(await freePorts(...names))
    const take = (): number => free.pop() as number
    const nodes = Array.from({ length: NODES }, () => {
      return { proxy: take(), port: take(), admin: take(), gossip: take() }
    })
    for (const [i, { proxy, port, admin, gossip }] of nodes.entries()) {
      const node = new PikoProcess(`n${i + 1}`, [
        process.execPath,
        nodeProgram,
        'server',
        `--cluster.node-id=n${i + 1}`,
        ...(i > 0 ? [`--cluster.join=127.0.0.1:${nodes[0]?.gossip}`] : []),
        `--proxy.bind-addr=127.0.0.1:${proxy}`,
        `--upstream.bind-addr=127.0.0.1:${port}`,
        `--admin.bind-addr=127.0.0.1:${admin}`,
        `--cluster.gossip.bind-addr=127.0.0.1:${gossip}`,
      ])
      this.nodes.push(node)
      await node.waitForMessage('node started')
    }
    for (let i = 0; i < agents; i++) {
      const ports = { port: take(), statsPort: take(), source: `127.0.1.${i + 1}` }
      const limits = { connectionsMax: BALANCER_CONNECTIONS_MAX, hasDefaultChecks: true }
      this.balancers.push(new Balancer({ balance: 'roundrobin', nodes, ...ports, ...limits }))
    }
  }

  /** Starts all agents at once. No request is sent, so their service does not exist. */
  startAgents(): void {
    const { listenersPerAgent, agentProgram } = this.options
    for (const [i, { port }] of this.balancers.entries()) {
      const name = `agent-${i + 1}`
      const file = join(this.folder, `${name}.json`)
      const listeners = Array.from({ length: listenersPerAgent }, (_, n) => {
        return { endpoint_id: `${name}-${n}`, addr: '127.0.0.1:9' }
      })
      writeFileSync(file, JSON.stringify({ listeners }))
      const flags = [`--config.path=${file}`, `--connect.url=http://127.0.0.1:${port}`]
      this.agents.push(
        new PikoProcess(name, [process.execPath, agentProgram, 'agent', 'start', ...flags]),
      )
    }
  }

  /** Rejects when a balancer or an agent ends. */
  async failed(): Promise<never> {
    const ended = this.agents.map(async (agent) => agent.ended)
    throw await Promise.race([...ended, ...this.balancers.map(async ({ failed }) => failed)])
  }

  async stop(): Promise<void> {
    await Promise.all([...this.agents, ...this.nodes].map(kill))
    await Promise.all(this.balancers.map(async (balancer) => balancer.stop()))
    rmSync(this.folder, { recursive: true })
  }
}

export async function kill({ pid, ended }: PikoProcess): Promise<void> {
  const isOver = await Promise.race([ended.then(() => true), new Promise(setImmediate)])
  if (isOver !== true && pid !== undefined) process.kill(pid, 'SIGKILL')
  await ended
}

/** The processor time of those processes that still run, in seconds; 0 without /proc. */
export function cpuSeconds(processes: readonly PikoProcess[]): number {
  const ticks = processes.map(({ pid }) => {
    try {
      const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]?.split(' ') ?? []
      return Number(fields[11]) + Number(fields[12])
    } catch {
      return 0
    }
  })
  return ticks.reduce((sum, count) => sum + count, 0) / TICKS_PER_SECOND
}
