import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { freePorts } from '../../../benchmarks/free-ports.ts'
import type { LogLine } from '#cli/test-cluster/log-line.ts'
import { PikoProcess } from '#cli/test-cluster/piko-process.ts'
import type { Host } from '../../support/network/network-namespaces.ts'

/** The bundle of this checkout. */
export const PIKO = fileURLToPath(new URL('../../../build/piko.cjs', import.meta.url))

/** A value for `cluster.secret`, or for an HMAC key. */
export const SECRET = 'a-secret-of-at-least-thirty-two-bytes'

const PORT_NAMES = ['proxy', 'upstream', 'admin', 'gossip'] as const
const REQUEST_TIMEOUT_MS = 10_000

type PortName = (typeof PORT_NAMES)[number]
type NodePorts = Readonly<Record<PortName, number>>

export interface ClusterOptions {
  /** A bundle or an executable. Default: the bundle of this checkout. */
  readonly program?: string | undefined
  /** Returns a node's flags, apart from its ID, addresses and join list. */
  readonly nodeFlags?: (node: ServerNode) => readonly string[]
  /** Where state and config files go. Default: a temporary directory, which `stop` removes. */
  readonly directory?: string
  /** The bearer token for `ServerNode.api`. */
  readonly adminToken?: string
  /** Receives the output of every process. */
  readonly onLine?: (name: string, line: LogLine) => void
}

export interface NodeOptions {
  /** The network namespace to run in. Default: this one, on loopback. */
  readonly host?: Host | undefined
  /** Default: free ports. */
  readonly ports?: Partial<NodePorts>
}

export interface AgentOptions {
  readonly program?: string | undefined
  /** A command prefix, such as `ip netns exec x`. */
  readonly prefix?: readonly string[]
}

/**
 * A cluster of `piko server` processes, and its agents. Nodes are named `n1`, `n2`, …, and each
 * starts with all current nodes in its join list. No process outlives this one.
 */
export class ProcessCluster {
  /** Oldest first. */
  readonly nodes: ServerNode[] = []
  readonly agents: AgentProcess[] = []
  /** Errors that fail a test without interrupting it. Unexpected exits are added here. */
  readonly failures: string[] = []
  readonly options: ClusterOptions
  readonly directory: string
  /** Whether a node gets a new ID each time it starts. */
  hasRandomIds = false
  private createdCount = 0

  constructor(options: ClusterOptions = {}) {
    this.options = options
    this.directory = options.directory ?? mkdtempSync(join(tmpdir(), 'piko-cluster-'))
  }

  /** Adds a node to the join list, without starting it. */
  async createNode({ host, ports }: NodeOptions = {}): Promise<ServerNode> {
    const isTaken = (port: number) =>
      this.nodes.some((node) => Object.values(node.ports).includes(port))
    let free = await freePorts(...PORT_NAMES)
    // The ports of a stopped node look free.
    while (Object.values(free).some(isTaken)) free = await freePorts(...PORT_NAMES)
    const node = new ServerNode(this, `n${++this.createdCount}`, { ...free, ...ports }, host)
    this.nodes.push(node)
    return node
  }

  /** Adds a node, and waits until it has started. */
  async addNode(options?: NodeOptions): Promise<ServerNode> {
    const node = await this.createNode(options)
    await node.start()
    return node
  }

  async removeNode(node: ServerNode, signal: NodeJS.Signals): Promise<void> {
    this.nodes.splice(this.nodes.indexOf(node), 1)
    await node.stop(signal)
  }

  /** Spawns `piko agent start` with this config, without waiting for it to connect. */
  spawnAgent(name: string, config: object, { program, prefix }: AgentOptions = {}): PikoProcess {
    const agent = new AgentProcess(this, name, this.configFlag(name, config), prefix)
    this.agents.push(agent)
    return agent.spawn(program)
  }

  /** Writes a config file, and returns the flag that loads it. */
  configFlag(name: string, config: object): string {
    const path = join(this.directory, `${name}.json`)
    writeFileSync(path, JSON.stringify(config))
    return `--config.path=${path}`
  }

  /** Kills all processes. */
  async stop(): Promise<void> {
    await Promise.all([...this.agents, ...this.nodes].map(async (each) => each.stop('SIGKILL')))
    if (this.options.directory === undefined) rmSync(this.directory, { recursive: true })
  }
}

/** A node or an agent, which can be stopped and started again. */
export abstract class RestartableProcess {
  readonly name: string
  /** Undefined while it is not running. */
  process: PikoProcess | undefined
  /** When it was told to stop. Undefined once it has started again. */
  stoppedAtMs: number | undefined
  protected readonly cluster: ProcessCluster
  /** The log message that ends its startup. */
  protected abstract readonly startedMessage: string
  private program: string
  private exited: Promise<unknown> | undefined

  constructor(cluster: ProcessCluster, name: string) {
    this.cluster = cluster
    this.name = name
    this.program = cluster.options.program ?? PIKO
  }

  /** Spawns the process without waiting for it. The default program is the one it last ran. */
  spawn(program = this.program): PikoProcess {
    this.program = program
    const piko = /\.[cm]?js$/.test(program) ? [process.execPath, program] : [program]
    const [command, ...args] = this.buildCommand(piko)
    const spawned = new PikoProcess(this.name, [command, ...args])
    const { onLine } = this.cluster.options
    if (onLine) spawned.onLine((line) => onLine(this.name, line))
    this.process = spawned
    this.exited = this.reportUnexpectedExit(spawned)
    return spawned
  }

  /** Spawns the process and waits until it has started. Rejects if it exits first. */
  async start(program?: string): Promise<void> {
    await this.spawn(program).waitForMessage(this.startedMessage)
    this.stoppedAtMs = undefined
  }

  /** Sends a signal and waits for the exit. */
  async stop(signal: NodeJS.Signals): Promise<void> {
    if (this.process !== undefined) {
      this.stoppedAtMs = performance.now()
      this.signal(signal)
      this.process = undefined
    }
    await this.exited
  }

  async restart(signal: NodeJS.Signals, program?: string): Promise<void> {
    await this.stop(signal)
    await this.start(program)
  }

  signal(signal: NodeJS.Signals): void {
    try {
      process.kill(this.process.pid, signal)
    } catch (error) {
      // The process has exited, but its last output has not been read yet.
      if (error.code !== 'ESRCH') throw error
    }
  }

  /** Returns the command line, given the words that run `piko`. */
  protected abstract buildCommand(piko: readonly string[]): string[]

  private async reportUnexpectedExit(spawned: PikoProcess): Promise<void> {
    const { message } = await spawned.ended
    if (this.process !== spawned) return
    this.process = undefined
    this.cluster.failures.push(message)
  }
}

/** A node. Its addresses and `stateDir` outlive its process. */
export class ServerNode extends RestartableProcess {
  readonly ports: NodePorts
  readonly host: Host | undefined
  /** A path for `--state-dir`, if the test wants the node to have one. */
  readonly stateDir: string
  protected readonly startedMessage = 'node started'

  constructor(cluster: ProcessCluster, name: string, ports: NodePorts, host?: Host) {
    super(cluster, name)
    this.ports = ports
    this.host = host
    this.stateDir = join(cluster.directory, name)
  }

  address(port: PortName): string {
    return `${this.host?.address ?? '127.0.0.1'}:${this.ports[port]}`
  }

  url(port: PortName): string {
    return `http://${this.address(port)}`
  }

  /** Sends a GET to the API, or a POST if there is a body. Status 0 means no response. */
  async api(path: string, body?: object) {
    const { adminToken } = this.cluster.options
    try {
      const response = await fetch(`${this.url('admin')}/api/v1/${path}`, {
        headers: {
          'content-type': 'application/json',
          ...(adminToken && { authorization: `Bearer ${adminToken}` }),
        },
        ...(body && { method: 'POST', body: JSON.stringify(body) }),
        signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
      })
      return { status: response.status, ...JSON.parse(await response.text()) }
    } catch (error) {
      return { status: 0, error: error.cause?.code ?? error.name }
    }
  }

  /** Returns this node's copy of the records of one kind. */
  async exportRecords(kind: string) {
    const { records, error } = await this.api('records/export', {})
    if (records === undefined) throw new Error(`the export failed at ${this.name}: ${error}`)
    return records.filter((record) => record.kind === kind)
  }

  protected buildCommand(piko: readonly string[]): string[] {
    const { nodes, hasRandomIds, options } = this.cluster
    return [
      ...(this.host ? ['ip', 'netns', 'exec', this.host.namespace] : []),
      ...piko,
      'server',
      hasRandomIds ? `--cluster.node-id-prefix=${this.name}-` : `--cluster.node-id=${this.name}`,
      `--cluster.join=${nodes.map((peer) => peer.address('gossip')).join()}`,
      `--cluster.gossip.bind-addr=${this.address('gossip')}`,
      `--proxy.bind-addr=${this.address('proxy')}`,
      `--upstream.bind-addr=${this.address('upstream')}`,
      `--admin.bind-addr=${this.address('admin')}`,
      ...(options.nodeFlags?.(this) ?? []),
    ]
  }
}

class AgentProcess extends RestartableProcess {
  protected readonly startedMessage = 'connected'
  private readonly configFlag: string
  private readonly prefix: readonly string[]

  constructor(
    cluster: ProcessCluster,
    name: string,
    configFlag: string,
    prefix: readonly string[] = [],
  ) {
    super(cluster, name)
    this.configFlag = configFlag
    this.prefix = prefix
  }

  protected buildCommand(piko: readonly string[]): string[] {
    return [...this.prefix, ...piko, 'agent', 'start', this.configFlag]
  }
}
