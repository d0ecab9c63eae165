import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join as joinPath } from 'node:path'
import { fileURLToPath } from 'node:url'
import { freePorts } from '../../../benchmarks/free-ports.ts'
import { PikoProcess } from '../../../src/cli/test-cluster/piko-process.ts'
import { formatDuration } from '../../../src/std/duration.ts'
import { countsAgree } from './agreement.ts'
import { Balancer } from './balancer.ts'
import type { Balance } from './balancer.ts'
import { Ticker } from './ticker.ts'

/** The program of this build. */
export const PIKO = fileURLToPath(new URL('../../../build/piko.cjs', import.meta.url))
const NODES = 3

/** The ports of a node on the loopback. */
interface NodePorts {
  readonly proxy: number
  readonly upstream: number
  readonly admin: number
  readonly gossip: number
}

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
}

interface FleetPorts {
  readonly nodePorts: readonly NodePorts[]
  /** The metrics port of each agent. */
  readonly agentMetrics: readonly number[]
}

/** One haproxy for clients and one for listeners, so that each can be restarted separately. */
interface Balancers {
  readonly clients: Balancer
  readonly listeners: Balancer
}

/** A process of the fleet, which can be restarted with the same arguments. */
export class Member {
  readonly name: string
  private readonly args: readonly string[]
  private readonly started: string
  private program: string
  private running: PikoProcess
  /** When it was told to stop; undefined while it runs. */
  stoppedMs: number | undefined

  /** `started` is the log message when it is ready. */
  constructor(
    name: string,
    {
      program = PIKO,
      args,
      started,
    }: { program?: string | undefined; args: readonly string[]; started: string },
  ) {
    this.name = name
    this.program = program
    this.args = args
    this.started = started
    this.running = this.spawn()
  }

  /** Resolves when it is ready. Rejects if it exits before. */
  async ready(): Promise<void> {
    await this.running.waitForMessage(this.started)
  }

  /** Sends a signal, waits for the exit, and starts it again, or another program in its place. */
  async restart(signal: 'SIGTERM' | 'SIGKILL', program = this.program): Promise<void> {
    this.program = program
    await this.stop(signal)
    await this.start()
  }

  /** Sends a signal and waits for the exit. */
  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    this.stoppedMs = performance.now()
    this.signal(signal)
    await this.running.ended
  }

  /** Starts it again and waits until it is ready. */
  async start(): Promise<void> {
    this.running = this.spawn()
    await this.ready()
    this.stoppedMs = undefined
  }

  /** Suspends it until `resume`. Its connections stay open. */
  pause(): void {
    this.signal('SIGSTOP')
  }

  resume(): void {
    this.signal('SIGCONT')
  }

  private signal(signal: NodeJS.Signals): void {
    if (this.running.pid !== undefined) process.kill(this.running.pid, signal)
  }

  private spawn(): PikoProcess {
    return new PikoProcess(this.name, [process.execPath, this.program, ...this.args])
  }
}

/**
 * Three nodes behind haproxy and the agents of a service, each in its own process:
 *
 *     clients ──▶ haproxy ──▶ n1  n2  n3 ◀── haproxy ◀── agents ──▶ service
 */
export class Fleet {
  readonly nodes: readonly Member[]
  readonly agents: Member[] = []
  readonly balancers: Balancers
  readonly admins: readonly number[]
  readonly agentMetrics: readonly number[]
  private readonly gracePeriodMs: number
  private readonly folder = mkdtempSync(joinPath(tmpdir(), 'piko-fleet-'))

  private constructor(
    options: FleetOptions,
    { nodePorts, agentMetrics }: FleetPorts,
    balancers: Balancers,
  ) {
    this.agentMetrics = agentMetrics
    this.gracePeriodMs = options.gracePeriodMs
    this.balancers = balancers
    this.admins = nodePorts.map(({ admin }) => admin)
    const join = nodePorts.map(({ gossip }) => `127.0.0.1:${gossip}`).join(',')
    this.nodes = nodePorts.map((ports, i) => {
      const args = nodeArgs(`n${i + 1}`, ports, join, options)
      return new Member(`n${i + 1}`, { program: options.program, args, started: 'node started' })
    })
  }

  /** Starts all processes and waits until they are connected. */
  static async start(options: FleetOptions): Promise<Fleet> {
    const portCount = NODES * 4 + 4 + options.agents.length
    const ports = await freePorts(...Array.from({ length: portCount }, (_, i) => `p${i}`))
    let taken = 0
    const take = (): number => ports[`p${taken++}`] as number
    const nodePorts = Array.from({ length: NODES }, () => ({
      proxy: take(),
      upstream: take(),
      admin: take(),
      gossip: take(),
    }))
    const agentMetrics = options.agents.map(take)
    const balancerOf = (name: 'proxy' | 'upstream'): Balancer =>
      new Balancer({
        balance: options.balance ?? 'roundrobin',
        port: take(),
        statsPort: take(),
        nodes: nodePorts.map((node) => ({ port: node[name], admin: node.admin })),
      })
    const balancers = { clients: balancerOf('proxy'), listeners: balancerOf('upstream') }
    const fleet = new Fleet(options, { nodePorts, agentMetrics }, balancers)
    const { clients, listeners } = balancers
    await Promise.race([fleet.connect(options.agents), clients.failed, listeners.failed])
    return fleet
  }

  /** Whether the grace period of a stopping program has ended. */
  isGraceOver(): boolean {
    const nowMs = performance.now()
    return [...this.nodes, ...this.agents].some(({ stoppedMs }) => {
      return stoppedMs !== undefined && nowMs - stoppedMs > this.gracePeriodMs - EARLY_MS
    })
  }

  async stop(): Promise<void> {
    const members = [...this.nodes, ...this.agents]
    await Promise.all(members.map(async (member) => member.stop('SIGKILL')))
    await Promise.all(Object.values(this.balancers).map(async (one: Balancer) => one.stop()))
    rmSync(this.folder, { recursive: true })
  }

  /**
   * The agents start when the nodes have met. A node of 0.2.0 that began alone may leave listeners
   * with one tunnel for good.
   */
  private async connect(agents: readonly AgentOfFleet[]): Promise<void> {
    await Promise.all(this.nodes.map(async (node) => node.ready()))
    const ticker = new Ticker()
    while (!(await countsAgree(this.admins, 0))) await ticker.after(20)
    ticker.stop()
    for (const [i, agent] of agents.entries()) {
      const name = `agent-${i + 1}`
      const args = this.agentArgs(name, agent, this.agentMetrics[i] as number)
      this.agents.push(new Member(name, { program: agent.program, args, started: 'connected' }))
    }
    await Promise.all(this.agents.map(async (agent) => agent.ready()))
  }

  private agentArgs(
    name: string,
    { protocol, endpoints, servicePort }: AgentOfFleet,
    metricsPort: number,
  ): string[] {
    const file = joinPath(this.folder, `${name}.json`)
    const listeners = endpoints.map((endpoint) => ({
      endpoint_id: endpoint,
      addr: `127.0.0.1:${servicePort}`,
      protocol,
      access_log: { disable: true },
    }))
    writeFileSync(file, JSON.stringify({ listeners }))
    return [
      'agent',
      'start',
      `--config.path=${file}`,
      `--connect.url=http://127.0.0.1:${this.balancers.listeners.port}`,
      '--server.enabled',
      `--server.bind-addr=127.0.0.1:${metricsPort}`,
      `--grace-period=${formatDuration(this.gracePeriodMs)}`,
    ]
  }
}

/** The tolerance between the clocks of this process and of the stopped ones. */
const EARLY_MS = 300

function nodeArgs(
  id: string,
  ports: NodePorts,
  join: string,
  { shutdownDelayMs, gracePeriodMs, workers = 1, program }: FleetOptions,
): string[] {
  return [
    'server',
    `--cluster.node-id=${id}`,
    `--cluster.join=${join}`,
    '--no-cluster.abort-if-join-fails',
    '--cluster.join-timeout=2s',
    `--proxy.bind-addr=127.0.0.1:${ports.proxy}`,
    `--upstream.bind-addr=127.0.0.1:${ports.upstream}`,
    `--admin.bind-addr=127.0.0.1:${ports.admin}`,
    `--cluster.gossip.bind-addr=127.0.0.1:${ports.gossip}`,
    `--shutdown.delay=${formatDuration(shutdownDelayMs)}`,
    `--grace-period=${formatDuration(gracePeriodMs)}`,
    // Nodes of earlier builds do not know these flags.
    ...(program === undefined ? ['--proxy.error-detail'] : []),
    ...(workers > 1 ? [`--workers=${workers}`] : []),
    '--proxy.access-log.disable',
  ]
}
