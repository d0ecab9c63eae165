import { createPublicKey } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { loadavg } from 'node:os'
import { join } from 'node:path'
import { PikoProcess } from '#cli/test-cluster/piko-process.ts'
import { TcpBalancer } from '#cli/test-cluster/tcp-balancer.ts'
import { enroll, type PikoError } from '#sdk/index.ts'
import { ProcessCluster, SECRET, type ServerNode } from '../cluster/process-cluster.ts'
import type { CampaignCommand, Flags } from '../command.ts'
import { Ticker } from '../ticker.ts'

const NODES = 3
const PROCESSES = 4
const TIMEOUT_MS = 240_000

export const ENROLLMENT: CampaignCommand = {
  name: 'enrollment',
  summary: 'Enrolls many agents with one join key while three nodes restart one by one.',
  flags: {
    agents: { value: 'n', help: 'agents, and uses of the join key', default: '1000' },
    seconds: { value: 'n', help: 'the time in which the agents start', default: '30' },
    stop: { value: 'signal', help: 'stops each node: SIGTERM or SIGKILL', default: 'SIGTERM' },
    'state-url': { value: 'url', help: 'an empty PostgreSQL, in place of state_dir' },
  },
  async run(flags) {
    const trial = new Trial(flags)
    try {
      const late = trial.ticker.after(TIMEOUT_MS).then(() => false)
      return await Promise.race([trial.run(), late])
    } finally {
      await trial.close()
    }
  },
}

/** Three nodes behind a load balancer, and the processes of their agents. */
class Trial {
  readonly ticker = new Ticker()
  private readonly flags: Flags
  private readonly cluster: ProcessCluster
  private readonly devices: PikoProcess[] = []
  private readonly outcomes: string[] = []
  private readonly balancer = new TcpBalancer(() =>
    this.cluster.nodes.map(({ ports }) => ({ host: '127.0.0.1', port: ports.upstream })),
  )

  constructor(flags: Flags) {
    this.flags = flags
    const stateUrl = flags.text('state-url')
    this.cluster = new ProcessCluster({
      nodeFlags: ({ stateDir }) => [
        `--cluster.secret=${SECRET}`,
        `--upstream.auth.hmac-secret-key=${SECRET}`,
        '--shutdown.delay=0',
        stateUrl === undefined ? `--state-dir=${stateDir}` : `--state-url=${stateUrl}`,
      ],
    })
  }

  async run(): Promise<boolean> {
    const uses = this.flags.number('agents')
    const { nodes } = this.cluster
    while (nodes.length < NODES) await this.cluster.addNode()
    await this.balancer.listen({ host: '127.0.0.1', port: 0 }, 'upstream')
    const { key } = await callApi(nodes[0], 'join-keys', { names: 'pump-*', uses })
    const names = Array.from({ length: uses }, (_, i) => `pump-${i}`)
    const startedMs = performance.now()
    this.startDevices(key, names)
    await this.roll(uses)
    while (this.outcomes.length < uses) await this.ticker.after(100)
    const listening = this.outcomes.filter((outcome) => outcome === 'listens').length
    const seconds = Math.round((performance.now() - startedMs) / 1_000)
    console.log(
      `${listening} listen after ${seconds} s; load ${loadavg()[0]}`,
      new Set(this.outcomes),
    )
    let holds = listening === uses
    for (const node of nodes) holds = (await this.hasAll(node, names)) && holds
    const next = await this.admitted(key, ['pump-next'])
    const single = await callApi(nodes[1], 'join-keys', { names: 'racer-*' })
    const racers = await this.admitted(single.key, ['racer-1', 'racer-2'])
    console.log(`admitted with use ${uses + 1}: ${next}; of two with a single use: ${racers}`)
    return holds && next === 0 && racers === 1
  }

  async close(): Promise<void> {
    await Promise.all(this.devices.map(async (each) => each.stop()))
    await this.balancer.close()
    await this.cluster.stop()
  }

  /** The oldest node decides the enrollments, so each restart hands that over. */
  private async roll(uses: number): Promise<void> {
    for (const [i, node] of this.cluster.nodes.entries()) {
      while (this.outcomes.length < (uses * (2 * i + 1)) / 10) await this.ticker.after(20)
      console.log(`${node.name} stops; ${this.outcomes.length} agents are done`)
      await node.restart(this.flags.text('stop'))
    }
  }

  private startDevices(joinKey: string, names: readonly string[]): void {
    const program = ['--import', 'tsx', join(import.meta.dirname, 'devices.ts')]
    const url = `http://127.0.0.1:${this.balancer.port}`
    const shared = [
      url,
      joinKey,
      this.cluster.directory,
      String(this.flags.number('seconds') * 1_000),
    ]
    for (let i = 0; i < PROCESSES; i++) {
      const own = names.filter((_, at) => at % PROCESSES === i)
      const devices = new PikoProcess('devices', [process.execPath, ...program, ...shared, ...own])
      devices.onLine(({ fields, text }) =>
        this.outcomes.push((fields['outcome'] ?? text) as string),
      )
      this.devices.push(devices)
    }
  }

  /** Whether the node has a record with the right key for each name, no other, and counts so. */
  private async hasAll(node: ServerNode, names: readonly string[]): Promise<boolean> {
    const agents = await node.exportRecords('agent')
    const right = agents.filter(({ key, value }) => {
      const pem = readFileSync(join(this.cluster.directory, key, 'agent.key'))
      return createPublicKey(pem).export({ format: 'jwk' }).x === value.publicKey
    })
    const { join_keys: keys } = await callApi(node, 'join-keys')
    const counts = [agents.length, right.length, keys[0]?.used]
    console.log(
      `${node.name}: agents, those with the key of their device, uses: ${counts.join(', ')}`,
    )
    return counts.every((count) => count === names.length)
  }

  /** How many of these agents are admitted, when they ask at once and each at another node. */
  private async admitted(joinKey: string, names: readonly string[]): Promise<number> {
    const attempts = names.map(async (name, i) => {
      const url = this.cluster.nodes[i].url('upstream')
      const token = enroll({ url, name, joinKey, stateDir: join(this.cluster.directory, name) })
      for (; ; await this.ticker.after(200)) {
        const error = await token().then(Boolean, (thrown: PikoError) => thrown)
        if (typeof error === 'boolean' || !error.retryable) return error === true
      }
    })
    return (await Promise.all(attempts)).filter(Boolean).length
  }
}

/** Calls the API, and throws if the call fails. */
async function callApi(node: ServerNode, path: string, body?: object) {
  const result = await node.api(path, body)
  if (result.error !== undefined) throw new Error(`${path}: ${result.error}`)
  return result
}
