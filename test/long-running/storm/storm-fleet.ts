import { freePorts } from '../../../benchmarks/free-ports.ts'
import { Balancer, type BalancerOptions } from '../cluster/haproxy.ts'
import { ProcessCluster } from '../cluster/process-cluster.ts'
import { readCpuSeconds, type StormUsage } from './storm-usage.ts'

const NODES = 3
/** What 20,000 descriptors allow. */
const BALANCER_CONNECTIONS_MAX = 9_900

export interface StormFleetOptions {
  readonly agents: number
  readonly listenersPerAgent: number
  readonly balance: BalancerOptions['balance']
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
export class StormFleet extends ProcessCluster {
  private readonly balancers: Balancer[] = []
  private readonly size: StormFleetOptions

  constructor(options: StormFleetOptions) {
    super({ program: options.nodeProgram })
    this.size = options
  }

  /** Starts the nodes and the balancers, and waits for the nodes. */
  async startCluster(): Promise<void> {
    const { agents, balance } = this.size
    while (this.nodes.length < NODES) await this.addNode()
    const nodes = this.nodes.map(({ ports }) => ({ port: ports.upstream, admin: ports.admin }))
    const names = Array.from({ length: agents * 2 }, (_, i) => `p${i}`)
    const free = Object.values(await freePorts(...names))
    for (let i = 0; i < agents; i++) {
      const ports = { port: free.pop(), statsPort: free.pop(), source: `127.0.1.${i + 1}` }
      const limits = { connectionsMax: BALANCER_CONNECTIONS_MAX, hasDefaultChecks: true }
      this.balancers.push(new Balancer({ balance, nodes, ...ports, ...limits }))
    }
  }

  /** Starts all agents at once. No request is sent, so their service does not exist. */
  startAgents(): void {
    const { listenersPerAgent, agentProgram: program } = this.size
    for (const [i, { port }] of this.balancers.entries()) {
      const name = `agent-${i + 1}`
      const listeners = Array.from({ length: listenersPerAgent }, (_, n) => {
        return { endpoint_id: `${name}-${n}`, addr: '127.0.0.1:9' }
      })
      const connect = { url: `http://127.0.0.1:${port}` }
      this.spawnAgent(name, { listeners, connect }, { program })
    }
  }

  async sampleUsage(): Promise<StormUsage> {
    const atMs = performance.now()
    const cpuSeconds = {
      agents: readCpuSeconds(this.agents.map((agent) => agent.process?.pid)),
      nodes: readCpuSeconds(this.nodes.map((node) => node.process?.pid)),
      haproxy: readCpuSeconds(this.balancers.map(({ pid }) => pid)),
      harness: readCpuSeconds([process.pid]),
    }
    const counts = await Promise.all(this.balancers.map(async (one) => one.connectionCount()))
    return { atMs, cpuSeconds, dials: counts.reduce((sum, count) => sum + (count ?? 0), 0) }
  }

  /** Rejects when a balancer or an agent exits. */
  async failed(): Promise<never> {
    const ended = this.agents.map(async (agent) => agent.process.ended)
    throw await Promise.race([...ended, ...this.balancers.map(async ({ failed }) => failed)])
  }

  override async stop(): Promise<void> {
    await super.stop()
    await Promise.all(this.balancers.map(async (balancer) => balancer.stop()))
  }
}
