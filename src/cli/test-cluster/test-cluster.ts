import { randomBytes } from 'node:crypto'
import { formatDuration } from '#std/duration.ts'
import { CodedError } from '#std/errors.ts'
import type { HostPort } from '#std/host-port.ts'
import { summarizeLogLine } from './log-line.ts'
import type { LogLine } from './log-line.ts'
import { PikoProcess } from './piko-process.ts'
import { TcpBalancer } from './tcp-balancer.ts'
import type { TestClusterConfig } from './settings.ts'

/** The node ports that are load balanced. */
const PORTS = ['proxy', 'upstream', 'admin'] as const
type PortName = (typeof PORTS)[number]

export type AddressesByPort = Readonly<Record<PortName, HostPort>>

/** Nodes only listen on loopback. */
const HOST = '127.0.0.1'

/** Thrown when the test cluster cannot start or keep running. */
export class TestClusterError extends CodedError<'ended'> {
  override readonly name = 'TestClusterError'
}

interface ClusterNode {
  readonly process: PikoProcess
  /** The node's port addresses. Only set while the node is ready. */
  addresses: AddressesByPort | undefined
  /** The gossip address that other nodes join. Set once the node is ready. */
  gossipAddress: string | undefined
  /** Whether the node is being stopped on purpose. */
  isStopping: boolean
}

/**
 * A local cluster. Each node is a process, the first node is the seed, and each port has a load
 * balancer.
 *
 *     :8000  :8001  :8002       round-robin load balancers
 *        ╲      │      ╱
 *      n1     n2     n3         processes on free ports
 *       ◀─gossip─▶ ◀─gossip─▶
 */
export class TestCluster {
  private config: TestClusterConfig
  private readonly program: readonly [string, ...string[]]
  private readonly printLine: (line: string) => void
  private nodes: ClusterNode[] = []
  private startedCount = 0
  /** The cluster secret. It lets nodes act on each other's behalf, e.g. to drain another node. */
  private readonly secret = randomBytes(24).toString('base64url')
  private readonly balancers: readonly (readonly [PortName, TcpBalancer])[]
  private isShuttingDown = false
  private fail: (error: TestClusterError) => void = () => {}
  /** Resolves when the last remaining node exits unexpectedly. */
  readonly failed = new Promise<TestClusterError>((resolve) => {
    this.fail = resolve
  })

  /** `program` is the command that runs `piko`, without arguments. */
  constructor(
    config: TestClusterConfig,
    program: readonly [string, ...string[]],
    printLine: (line: string) => void,
  ) {
    this.config = config
    this.program = program
    this.printLine = printLine
    this.balancers = PORTS.map((name) => [
      name,
      new TcpBalancer(() => this.getReadyAddresses(name)),
    ])
  }

  /**
   * Resolves once all nodes know each other. Rejects with a ListenError if a port is in use, or
   * with the error of a node that exited.
   */
  async start(): Promise<AddressesByPort> {
    // Listen before starting any nodes, since a port in use is the most common error.
    const addresses = await this.listen()
    const count = this.config.nodes
    const firstNode = await this.startNode(count - 1)
    const joinPromises = Array.from({ length: count - 1 }, async () => {
      const node = await this.startNode(count - 1, firstNode.gossipAddress)
      return node.peersJoined
    })
    await Promise.all([firstNode.peersJoined, ...joinPromises])
    return addresses
  }

  /**
   * Starts new nodes or stops the oldest ones to match the configured count, and resolves once they
   * are ready or have exited. Other changed settings only apply to nodes started later.
   */
  async reload(config: TestClusterConfig): Promise<void> {
    this.config = config
    // Remove nodes that were killed from the list, so that they are replaced.
    this.nodes = this.nodes.filter(({ addresses }) => addresses !== undefined)
    const surplusNodes = this.nodes.slice(0, Math.max(0, this.nodes.length - config.nodes))
    const seedNode = this.nodes.find(
      ({ gossipAddress, isStopping }) => gossipAddress !== undefined && !isStopping,
    )
    const missingCount = Math.max(0, config.nodes - this.nodes.length)
    const addedNodes = Array.from({ length: missingCount }, async () =>
      this.startNode(0, seedNode?.gossipAddress),
    )
    await Promise.all([...addedNodes, ...surplusNodes.map(async (node) => this.stopNode(node))])
    const count = this.nodes.length
    this.printLine(`the cluster now has ${count} ${count === 1 ? 'node' : 'nodes'}`)
  }

  /** Stops the nodes, then the load balancers. */
  async shutdown(): Promise<void> {
    this.isShuttingDown = true
    // After SIGTERM, one node would wait for the others to restart.
    await Promise.all(this.nodes.map(async ({ process }) => process.stop('SIGINT')))
    await Promise.all(this.balancers.map(async ([, balancer]) => balancer.close()))
  }

  private getReadyAddresses(name: PortName): HostPort[] {
    return this.nodes.flatMap(({ addresses }) => (addresses === undefined ? [] : [addresses[name]]))
  }

  private async listen(): Promise<AddressesByPort> {
    const boundAddresses: Partial<Record<PortName, HostPort>> = {}
    for (const [name, balancer] of this.balancers) {
      boundAddresses[name] = await balancer.listen(this.config[name].bindAddr, name)
    }
    return boundAddresses as AddressesByPort
  }

  /**
   * Starts a node and resolves when it is ready. The returned `peersJoined` promise resolves once
   * the node has seen `peerCount` other nodes join.
   */
  private async startNode(
    peerCount: number,
    joinAddress?: string,
  ): Promise<{ gossipAddress: string; peersJoined: Promise<unknown> }> {
    this.startedCount += 1
    const nodeProcess = this.spawn(`n${this.startedCount}`, joinAddress)
    const node: ClusterNode = {
      process: nodeProcess,
      addresses: undefined,
      gossipAddress: undefined,
      isStopping: false,
    }
    this.nodes.push(node)
    nodeProcess.onLine((line) => this.handleLogLine(node, line))
    const peersJoined =
      peerCount === 0 ? undefined : nodeProcess.waitForMessage('node joined', peerCount)
    void nodeProcess.ended.then((exitError) => this.handleExit(node, exitError))
    // `start` awaits this promise later. Until then, prevent an unhandled rejection.
    peersJoined?.catch(() => {})
    const { fields } = await nodeProcess.waitForMessage('node started')
    node.gossipAddress = `${HOST}:${String(fields['gossip-port'])}`
    return { gossipAddress: node.gossipAddress, peersJoined: Promise.resolve(peersJoined) }
  }

  private async stopNode(node: ClusterNode): Promise<void> {
    node.isStopping = true
    await node.process.stop()
    this.nodes = this.nodes.filter((other) => other !== node)
  }

  private spawn(id: string, joinAddress: string | undefined): PikoProcess {
    if (this.isShuttingDown) throw new TestClusterError('ended', 'the cluster is shutting down')
    const ephemeralPortFlags = [...PORTS, 'cluster.gossip'].map(
      (name) => `--${name}.bind-addr=${HOST}:0`,
    )
    // Use the load balancers' addresses as the node's public URLs, since users connect to those
    // addresses.
    const publicUrls = this.balancers
      .filter(([name]) => name !== 'admin')
      .map(([name, { port }]) => `--${name}.public-url=http://localhost:${port}`)
    const { gracePeriodMs, log } = this.config
    const gracePeriod = formatDuration(gracePeriodMs)
    return new PikoProcess(id, [
      ...this.program,
      'server',
      `--cluster.node-id=${id}`,
      `--cluster.secret=${this.secret}`,
      ...ephemeralPortFlags,
      ...publicUrls,
      ...(joinAddress === undefined ? [] : [`--cluster.join=${joinAddress}`]),
      `--grace-period=${gracePeriod}`,
      `--log.level=${log.level}`,
      ...log.subsystems.map((name) => `--log.subsystems=${name}`),
      // Disable the shutdown delay, because the test load balancer learns immediately that a node
      // is draining.
      '--shutdown.delay=0',
    ])
  }

  private handleLogLine(node: ClusterNode, line: LogLine): void {
    const { name, pid } = node.process
    const { level, msg } = line.fields
    if (msg === 'node started') {
      node.addresses = parseAddresses(line)
      this.printLine(`${name} | pid ${pid}: ${formatAddresses(node.addresses)}`)
    } else if (msg === 'node leaving') node.addresses = undefined
    const isWarning = level === 'warn' || level === 'error'
    if (this.showsAllLogs || (isWarning && !this.isShuttingDown))
      this.printLine(`${name} | ${summarizeLogLine(line)}`)
  }

  /** Whether the settings call for showing all node logs. */
  private get showsAllLogs(): boolean {
    const { verbose, log } = this.config
    return verbose || log.level === 'debug' || log.subsystems.length > 0
  }

  private handleExit(node: ClusterNode, exitError: Error): void {
    const wasReady = node.addresses !== undefined
    node.addresses = undefined
    if (this.isShuttingDown || node.isStopping || !wasReady) return
    const remainingCount = this.getReadyAddresses('proxy').length
    this.printLine(`${exitError.message}; ${remainingCount} of ${this.nodes.length} nodes remain`)
    if (remainingCount === 0) this.fail(new TestClusterError('ended', 'all nodes have exited'))
  }
}

function parseAddresses({ fields }: LogLine): AddressesByPort {
  const getAddress = (name: PortName) => ({ host: HOST, port: Number(fields[`${name}-port`]) })
  return {
    proxy: getAddress('proxy'),
    upstream: getAddress('upstream'),
    admin: getAddress('admin'),
  }
}

function formatAddresses(addresses: AddressesByPort): string {
  return PORTS.map((name) => `${name} :${addresses[name].port}`).join(', ')
}
