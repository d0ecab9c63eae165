import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { request } from 'node:http'
import type { IncomingMessage, Server } from 'node:http'
import { text } from 'node:stream/consumers'
import { setTimeout } from 'node:timers/promises'
import { promisify } from 'node:util'
import { forward } from '#sdk/index.ts'
import { listen } from '#io/net/socket/listen.ts'
import { DemoTraffic } from './demo-traffic.ts'
import type { DemoOptions } from './options.ts'
import { summarizeLogLine, type LogLine } from '#cli/test-cluster/log-line.ts'
import { PikoProcess } from '#cli/test-cluster/piko-process.ts'
import { PIKO } from './piko-program.ts'
import { createSampleService } from './sample-service.ts'

/** The local ports that the demo listens on. */
export interface DemoPorts {
  readonly proxy: number
  readonly upstream: number
  readonly admin: number
  readonly service: number
}

const PORT_NAMES = ['proxy', 'upstream', 'admin'] as const

const RETRY_DELAY_MS = 50

/** Bind to loopback, so that the demo is not reachable from other machines. */
const HOST = '127.0.0.1'

const GRACE_PERIOD = '2s'

/** Additional listeners for the sample service, which the demo opens with the SDK. */
const LISTENERS = [
  { endpointId: 'shop', name: 'shop-fra-1', region: 'eu-central' },
  { endpointId: 'shop', name: 'shop-iad-1', region: 'us-east' },
  { endpointId: 'billing', name: 'billing-fra-1', region: 'eu-central' },
  { endpointId: 'warehouse', name: 'plant-7', region: 'on-site' },
] as const

/**
 * Runs a sample service, a Piko cluster, and two agents that expose the service through the
 * cluster.
 */
export class Demo {
  private readonly options: DemoOptions
  private readonly print: (line: string) => void
  private readonly processes: PikoProcess[] = []
  private readonly service: Server
  private readonly listeners: Awaited<ReturnType<typeof forward>>[] = []
  private traffic: DemoTraffic | undefined
  private isStopping = false
  private isMuted = false

  constructor(options: DemoOptions, print: (line: string) => void) {
    this.options = options
    this.print = print
    this.service = createSampleService(options.endpointId)
  }

  /**
   * Starts the service, then the cluster, then the agents. Rejects if any of them fails to start.
   */
  async start(): Promise<DemoPorts> {
    const service = await this.startService()
    const ports = { ...(await this.startCluster()), service }
    // The load balancer connects each agent to a different node.
    await this.startAgent('agent-1', ports)
    await this.startAgent('agent-2', ports)
    const url = `http://${HOST}:${ports.upstream}`
    for (const { endpointId, name, region } of LISTENERS) {
      // With one tunnel each, some nodes have to relay.
      const options = { url, name, labels: { region }, tunnels: 1 }
      this.listeners.push(await forward(endpointId, service, options))
    }
    await this.waitForAllNodes(ports)
    return ports
  }

  /** Starts generating background traffic for the dashboard. */
  startTraffic({ proxy }: DemoPorts): void {
    if (this.isStopping) return
    this.traffic = new DemoTraffic(proxy, [this.options.endpointId, 'shop', 'billing'], 'warehouse')
    this.traffic.start()
  }

  /** Sends one request through Piko, on a new connection. */
  async sendRequest({ proxy }: DemoPorts): Promise<{ status: number; body: string }> {
    const headers = { 'x-piko-endpoint': this.options.endpointId }
    const clientRequest = request({ host: HOST, port: proxy, headers, agent: false }).end()
    const [response] = (await once(clientRequest, 'response')) as [IncomingMessage]
    return { status: response.statusCode ?? 0, body: await text(response) }
  }

  /** Runs `piko` with the given arguments and returns its stdout. */
  async runPiko(...args: readonly string[]): Promise<string> {
    const { stdout } = await promisify(execFile)(process.execPath, [PIKO, ...args])
    return stdout
  }

  /** Rejects when the cluster or an agent exits unexpectedly. Never resolves. */
  async watch(): Promise<never> {
    throw await Promise.race(this.processes.map(async ({ ended }) => ended))
  }

  /** Stops printing the output of the child processes. */
  mute(): void {
    this.isMuted = true
  }

  /**
   * Stops the traffic, the SDK listeners, the child processes (in reverse start order) and the
   * service.
   */
  async stop(): Promise<void> {
    this.isStopping = true
    this.traffic?.stop()
    await Promise.all(this.listeners.map(async (listener) => listener.shutdown()))
    for (const child of this.processes.toReversed()) await child.stop()
    if (this.service.listening) await once(this.service.close(), 'close')
  }

  private async startService(): Promise<number> {
    const address = { host: HOST, port: this.options.servicePort }
    return (await listen(this.service, address, 'service')).port
  }

  private async startCluster(): Promise<Omit<DemoPorts, 'service'>> {
    const { nodes, proxyPort, upstreamPort, adminPort } = this.options
    const cluster = this.spawn('cluster', [
      'cluster',
      'demo',
      `--nodes=${nodes}`,
      `--proxy.bind-addr=${HOST}:${proxyPort}`,
      `--upstream.bind-addr=${HOST}:${upstreamPort}`,
      `--admin.bind-addr=${HOST}:${adminPort}`,
    ])
    // The cluster prints its addresses once all nodes have discovered each other.
    const portEntries = PORT_NAMES.map(async (name) => {
      const addressPattern = new RegExp(`^  ${name} +http://.*:(\\d+)$`)
      const line = await cluster.waitForLine((candidate) => addressPattern.test(candidate.text))
      return [name, Number(addressPattern.exec(line.text)?.[1])] as const
    })
    return Object.fromEntries(await Promise.all(portEntries)) as Omit<DemoPorts, 'service'>
  }

  private async startAgent(name: string, { upstream, service }: DemoPorts): Promise<void> {
    const agent = this.spawn(name, [
      'agent',
      'http',
      this.options.endpointId,
      String(service),
      `--connect.url=http://${HOST}:${upstream}`,
      `--connect.name=${name}`,
    ])
    await agent.waitForMessage('connected')
  }

  /**
   * Waits until every node can route to the endpoint, since gossip takes a moment to propagate it.
   * Connections are balanced round-robin, so one consecutive success per node proves this.
   */
  private async waitForAllNodes(ports: DemoPorts): Promise<void> {
    for (let successes = 0; successes < this.options.nodes && !this.isStopping;) {
      const { status } = await this.sendRequest(ports)
      successes = status === 200 ? successes + 1 : 0
      if (successes === 0) await setTimeout(RETRY_DELAY_MS)
    }
  }

  private spawn(name: string, args: readonly string[]): PikoProcess {
    if (this.isStopping) throw new Error('the demo is shutting down')
    const child = new PikoProcess(name, [
      process.execPath,
      PIKO,
      ...args,
      `--grace-period=${GRACE_PERIOD}`,
    ])
    this.processes.push(child)
    this.print(`${name} | pid ${child.pid}: piko ${args.join(' ')}`)
    child.onLine((line) => {
      // Hide request logs, which would drown out all other output. The dashboard shows the traffic.
      if (this.traffic !== undefined && isAccessLogLine(line)) return
      // Cluster output is already prefixed with the node name.
      const label = name === 'cluster' ? '' : `${name} | `
      if (!this.isMuted && line.text !== '') this.print(label + summarizeLogLine(line))
    })
    return child
  }
}

/**
 * Returns whether a log line is an access log entry. The cluster prints these as plain text, such
 * as `n1 | GET / 502 in 2ms`.
 */
function isAccessLogLine({ fields, text: lineText }: LogLine): boolean {
  return fields['request'] !== undefined || /^\w+ \| [A-Z]+ \S+ \d{3} in /.test(lineText)
}
