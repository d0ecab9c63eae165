import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { SignJWT } from 'jose'
import { freePorts } from '../../../benchmarks/free-ports.ts'
import { PikoProcess } from '../../../src/cli/test-cluster/piko-process.ts'
import type { Host } from '../../support/network/network-namespaces.ts'
import { Ticker } from '../soak/ticker.ts'

const SECRET = 'a-secret-of-at-least-thirty-two-bytes'
const ADMIN_SECRET = `${SECRET}-for-admins`
const ADMIN_TOKEN = await new SignJWT({ piko: { admin: 'write' } })
  .setProtectedHeader({ alg: 'HS256' })
  .sign(Buffer.from(ADMIN_SECRET))
const REQUEST_TIMEOUT_MS = 10_000

/** A node's addresses and `state_dir`, which outlive its process. */
export class ServerNode {
  readonly name: string
  readonly stateDir: string
  readonly host: Host | undefined
  process: PikoProcess | undefined
  /** Whether a load balancer would send requests to this node. */
  isReady = false
  private readonly ports: Record<string, number>

  constructor(name: string, directory: string, ports: Record<string, number>, host?: Host) {
    this.name = name
    this.stateDir = join(directory, name)
    this.ports = ports
    this.host = host
  }

  address(port: 'proxy' | 'upstream' | 'admin' | 'gossip'): string {
    return `${this.host?.address ?? '127.0.0.1'}:${this.ports[port]}`
  }

  signal(signal: NodeJS.Signals): void {
    process.kill(this.process.pid, signal)
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    const running = this.process
    if (running === undefined) return
    this.signal(signal)
    this.isReady = false
    this.process = undefined
    await running.ended
  }

  /** Sends a GET to the API, or a POST if there is a body. Status 0 means no response. */
  async api(path: string, body?: object) {
    try {
      const response = await fetch(`http://${this.address('admin')}/api/v1/${path}`, {
        headers: { authorization: `Bearer ${ADMIN_TOKEN}`, 'content-type': 'application/json' },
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
}

/** A cluster of `piko server` processes. Their state and logs are in `directory`. */
export class ProcessCluster {
  readonly ticker = new Ticker()
  readonly directory: string
  /** The nodes in the join list, oldest first. */
  readonly nodes: ServerNode[] = []
  /** Errors that fail the test without interrupting it. */
  readonly failures: string[] = []
  hasRandomIds = false
  private readonly program: string
  private createdCount = 0

  constructor(program: string, directory: string) {
    this.program = program
    this.directory = directory
  }

  log(message: string): void {
    console.log(`${new Date().toISOString().slice(11, 21)} ${message}`)
  }

  /** Starts a node with a new ID and an empty `state_dir`, and waits until it is ready. */
  async add({ host, program }: { host?: Host; program?: string } = {}): Promise<void> {
    const ports = await freePorts('proxy', 'upstream', 'admin', 'gossip')
    const node = new ServerNode(`n${++this.createdCount}`, this.directory, ports, host)
    this.nodes.push(node)
    this.start(node, program)
    await this.waitUntilReady(node)
  }

  async remove(node: ServerNode, signal: NodeJS.Signals): Promise<void> {
    this.nodes.splice(this.nodes.indexOf(node), 1)
    await node.stop(signal)
  }

  start(node: ServerNode, program = this.program): void {
    const [command, ...args] = [
      ...(node.host ? ['ip', 'netns', 'exec', node.host.namespace] : []),
      process.execPath,
      program,
      'server',
      this.hasRandomIds
        ? `--cluster.node-id-prefix=${node.name}-`
        : `--cluster.node-id=${node.name}`,
      `--cluster.secret=${SECRET}`,
      `--upstream.auth.hmac-secret-key=${SECRET}`,
      `--admin.auth.hmac-secret-key=${ADMIN_SECRET}`,
      // All clients share one IP address, and most of their enrollments must be rejected.
      '--upstream.limits.flood-ban=0',
      '--shutdown.delay=0',
      `--state-dir=${node.stateDir}`,
      `--cluster.join=${this.nodes.map((peer) => peer.address('gossip')).join()}`,
      `--cluster.gossip.bind-addr=${node.address('gossip')}`,
      `--proxy.bind-addr=${node.address('proxy')}`,
      `--upstream.bind-addr=${node.address('upstream')}`,
      `--admin.bind-addr=${node.address('admin')}`,
    ]
    const started = new PikoProcess(node.name, [command, ...args])
    node.process = started
    started.onLine(({ text }) => appendFileSync(`${node.stateDir}.log`, `${text}\n`))
    void this.reportUnexpectedExit(node, started)
  }

  async waitUntilReady(node: ServerNode): Promise<void> {
    await this.waitUntil(`${node.name} is ready`, async () => {
      if (node.process === undefined) throw new Error(`${node.name} is not running`)
      const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS)
      const url = `http://${node.address('admin')}/ready`
      return (await fetch(url, { signal }).catch(() => undefined))?.ok === true
    })
    node.isReady = true
  }

  async waitForVoters(): Promise<string> {
    return this.waitUntil('the voters are exactly the running nodes', async () => {
      const { members = [] } = await this.nodes[0].api('members')
      return members.length === this.nodes.length && members.every(({ present }) => present)
    })
  }

  /** Polls `check`, and resolves with the elapsed time for the log. Rejects after the timeout. */
  async waitUntil(goal: string, check: () => Promise<boolean> | boolean, timeoutMs = 60_000) {
    const startMs = performance.now()
    while (!(await check())) {
      if (performance.now() - startMs > timeoutMs) throw new Error(`timeout waiting until ${goal}`)
      await this.ticker.after(200)
    }
    return `${((performance.now() - startMs) / 1_000).toFixed(1)} s`
  }

  /** Runs a scenario, prints its failures and kills the nodes. Returns whether it passed. */
  async run(scenario: () => Promise<void>): Promise<boolean> {
    await scenario().catch((error) => this.failures.push(String(error)))
    for (const failure of new Set(this.failures)) this.log(`FAILED: ${failure}`)
    for (const node of this.failures.length > 0 ? this.nodes : []) {
      const state = await Promise.all([node.api('members'), node.api('problems')])
      this.log(`${node.name}: ${JSON.stringify(state)}`)
    }
    await Promise.all(this.nodes.map(async (node) => node.stop('SIGKILL')))
    this.ticker.stop()
    return this.failures.length === 0
  }

  private async reportUnexpectedExit(node: ServerNode, started: PikoProcess): Promise<void> {
    const { message } = await started.ended
    if (node.process !== started) return
    node.process = undefined
    this.failures.push(message)
  }
}
