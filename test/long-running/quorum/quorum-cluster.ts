import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { SignJWT } from 'jose'
import type { Host } from '../../support/network/network-namespaces.ts'
import { ProcessCluster, SECRET, type ServerNode } from '../cluster/process-cluster.ts'
import { Ticker } from '../ticker.ts'

const ADMIN_SECRET = `${SECRET}-for-admins`
const ADMIN_TOKEN = await new SignJWT({ piko: { admin: 'write' } })
  .setProtectedHeader({ alg: 'HS256' })
  .sign(Buffer.from(ADMIN_SECRET))
const REQUEST_TIMEOUT_MS = 10_000

/** A cluster with state directories and authentication. Its state and logs stay in `directory`. */
export class QuorumCluster extends ProcessCluster {
  readonly ticker = new Ticker()
  /** The processes that have passed a readiness check. */
  private readonly readyProcesses = new WeakSet<object>()

  constructor(program: string, directory: string) {
    super({
      program,
      directory,
      adminToken: ADMIN_TOKEN,
      nodeFlags: ({ stateDir }) => [
        `--cluster.secret=${SECRET}`,
        `--upstream.auth.hmac-secret-key=${SECRET}`,
        `--admin.auth.hmac-secret-key=${ADMIN_SECRET}`,
        // All clients share one IP address, and most of their enrollments must be rejected.
        '--upstream.limits.flood-ban=0',
        '--shutdown.delay=0',
        `--state-dir=${stateDir}`,
      ],
      onLine: (name, { text }) => appendFileSync(join(directory, `${name}.log`), `${text}\n`),
    })
  }

  /** The nodes to which a load balancer would send requests. */
  get readyNodes(): ServerNode[] {
    return this.nodes.filter((node) => this.readyProcesses.has(node.process))
  }

  log(message: string): void {
    console.log(`${new Date().toISOString().slice(11, 21)} ${message}`)
  }

  /** Starts a node with a new ID and an empty `state_dir`, and waits until it is ready. */
  async add({ host, program }: { host?: Host; program?: string } = {}): Promise<void> {
    const node = await this.createNode({ host })
    node.spawn(program)
    await this.waitUntilReady(node)
  }

  async waitUntilReady(node: ServerNode): Promise<void> {
    await this.waitUntil(`${node.name} is ready`, async () => {
      if (node.process === undefined) throw new Error(`${node.name} is not running`)
      const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS)
      const url = `${node.url('admin')}/ready`
      return (await fetch(url, { signal }).catch(() => undefined))?.ok === true
    })
    this.readyProcesses.add(node.process)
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
    await this.stop()
    this.ticker.stop()
    return this.failures.length === 0
  }
}
