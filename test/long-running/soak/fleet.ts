import { freePorts } from '../../../benchmarks/free-ports.ts'
import { formatDuration } from '#std/duration.ts'
import { Balancer, type Balance } from '../cluster/haproxy.ts'
import { ProcessCluster } from '../cluster/process-cluster.ts'
import { Ticker } from '../ticker.ts'
import { countsAgree } from './agreement.ts'

const NODES = 3
/** The tolerance between the clocks of this process and of the stopped ones. */
const EARLY_MS = 300

/** One program with a listener for each endpoint. */
export interface AgentOfFleet {
  readonly protocol: 'http' | 'tcp'
  readonly endpoints: readonly string[]
  readonly servicePort: number
  readonly program: string
}

export interface FleetOptions {
  /** Two agents may have the same endpoint. */
  readonly agents: readonly AgentOfFleet[]
  /** The initial program of the nodes. Default: this build. */
  readonly program?: string
  /** Default: roundrobin. */
  readonly balance?: Balance
  readonly shutdownDelayMs: number
  readonly gracePeriodMs: number
  /** Of each node. Default: 1. */
  readonly workers?: number | undefined
  /** Returns more flags for a node. */
  readonly nodeFlags?: ((nodeName: string) => readonly string[]) | undefined
}

/** One haproxy for clients and one for listeners, so that each can be restarted separately. */
interface Balancers {
  readonly clients: Balancer
  readonly listeners: Balancer
}

/**
 * Three nodes behind haproxy and the agents of a service, each in its own process:
 *
 *     clients ──▶ haproxy ──▶ n1  n2  n3 ◀── haproxy ◀── agents ──▶ service
 */
export class Fleet extends ProcessCluster {
  balancers: Balancers
  /** The metrics port of each agent. */
  readonly agentMetrics: number[] = []
  private readonly gracePeriodMs: number

  private constructor(options: FleetOptions) {
    const { shutdownDelayMs, gracePeriodMs, workers = 1, program, nodeFlags } = options
    super({
      program,
      nodeFlags: ({ name }) => [
        '--no-cluster.abort-if-join-fails',
        '--cluster.join-timeout=2s',
        `--shutdown.delay=${formatDuration(shutdownDelayMs)}`,
        `--grace-period=${formatDuration(gracePeriodMs)}`,
        '--proxy.error-detail',
        ...(workers > 1 ? [`--workers=${workers}`] : []),
        '--proxy.access-log.disable',
        ...(nodeFlags?.(name) ?? []),
      ],
    })
    this.gracePeriodMs = gracePeriodMs
  }

  /** Starts all processes and waits until they are connected. */
  static async start(options: FleetOptions): Promise<Fleet> {
    const fleet = new Fleet(options)
    while (fleet.nodes.length < NODES) await fleet.createNode()
    await Promise.all(fleet.nodes.map(async (node) => node.start()))
    const names = Array.from({ length: 4 + options.agents.length }, (_, i) => `p${i}`)
    const free = Object.values(await freePorts(...names))
    const startBalancer = (name: 'proxy' | 'upstream'): Balancer =>
      new Balancer({
        balance: options.balance ?? 'roundrobin',
        port: free.pop(),
        statsPort: free.pop(),
        nodes: fleet.nodes.map(({ ports }) => ({ port: ports[name], admin: ports.admin })),
      })
    const [clients, listeners] = [startBalancer('proxy'), startBalancer('upstream')]
    fleet.balancers = { clients, listeners }
    fleet.agentMetrics.push(...free)
    await Promise.race([fleet.connectAgents(options.agents), clients.failed, listeners.failed])
    return fleet
  }

  /** The admin port of each node. */
  get admins(): number[] {
    return this.nodes.map(({ ports }) => ports.admin)
  }

  /** Whether the grace period of a stopping program has ended. */
  isGraceOver(): boolean {
    const nowMs = performance.now()
    return [...this.nodes, ...this.agents].some(({ stoppedAtMs }) => {
      return stoppedAtMs !== undefined && nowMs - stoppedAtMs > this.gracePeriodMs - EARLY_MS
    })
  }

  override async stop(): Promise<void> {
    await super.stop()
    await Promise.all(Object.values(this.balancers).map(async (one: Balancer) => one.stop()))
  }

  /** Starts the agents once the nodes know each other. */
  private async connectAgents(agents: readonly AgentOfFleet[]): Promise<void> {
    const ticker = new Ticker()
    while (!(await countsAgree(this.admins, 0))) await ticker.after(20)
    ticker.stop()
    const connected = agents.map(async ({ protocol, endpoints, servicePort, program }, i) => {
      const config = {
        listeners: endpoints.map((endpoint) => ({
          endpoint_id: endpoint,
          addr: `127.0.0.1:${servicePort}`,
          protocol,
          access_log: { disable: true },
        })),
        connect: { url: `http://127.0.0.1:${this.balancers.listeners.port}` },
        server: { enabled: true, bind_addr: `127.0.0.1:${this.agentMetrics[i]}` },
        grace_period: formatDuration(this.gracePeriodMs),
      }
      await this.spawnAgent(`agent-${i + 1}`, config, { program }).waitForMessage('connected')
    })
    await Promise.all(connected)
  }
}
