import { createPublicKey } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { freePorts } from '../../../benchmarks/free-ports.ts'
import { PikoProcess } from '../../../src/cli/test-cluster/piko-process.ts'
import { TcpBalancer } from '../../../src/cli/test-cluster/tcp-balancer.ts'
import { enroll, type PikoError } from '../../../src/sdk/index.ts'
import type { CampaignCommand, Flags } from '../command.ts'
import { Ticker } from '../soak/ticker.ts'

const IDS = ['n1', 'n2', 'n3'] as const
const PROCESSES = 4
const SECRET = 'a-secret-of-at-least-thirty-two-bytes'
const PATIENCE_MS = 240_000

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
      const late = trial.ticker.after(PATIENCE_MS).then(() => false)
      return await Promise.race([trial.run(), late])
    } finally {
      await trial.close()
    }
  },
}

type Ports = Record<'proxy' | 'upstream' | 'admin' | 'gossip', number>

/** Three nodes behind a load balancer, and the processes of their agents. */
class Trial {
  readonly ticker = new Ticker()
  private readonly flags: Flags
  private readonly folder = mkdtempSync(join(tmpdir(), 'piko-enrollment-'))
  private readonly ports = new Map<string, Ports>()
  private readonly nodes = new Map<string, PikoProcess>()
  private readonly devices: PikoProcess[] = []
  private readonly outcomes: string[] = []
  private readonly balancer = new TcpBalancer(() =>
    Array.from(this.ports.values(), ({ upstream }) => ({ host: '127.0.0.1', port: upstream })),
  )

  constructor(flags: Flags) {
    this.flags = flags
  }

  async run(): Promise<boolean> {
    const uses = this.flags.number('agents')
    for (const id of IDS) await this.startNode(id)
    await this.balancer.listen({ host: '127.0.0.1', port: 0 }, 'upstream')
    const { key } = await this.api<{ key: string }>('n1', 'join-keys', { names: 'pump-*', uses })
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
    for (const id of IDS) holds = (await this.hasAll(id, names)) && holds
    const next = await this.admitted(key, ['pump-next'])
    const single = await this.api<{ key: string }>('n2', 'join-keys', { names: 'racer-*' })
    const racers = await this.admitted(single.key, ['racer-1', 'racer-2'])
    console.log(`admitted with use ${uses + 1}: ${next}; of two with a single use: ${racers}`)
    return holds && next === 0 && racers === 1
  }

  async close(): Promise<void> {
    await Promise.all([...this.devices, ...this.nodes.values()].map(async (each) => each.stop()))
    await this.balancer.close()
    rmSync(this.folder, { recursive: true })
  }

  /** The oldest node decides the enrollments, so each restart hands that over. */
  private async roll(uses: number): Promise<void> {
    for (const [i, id] of IDS.entries()) {
      while (this.outcomes.length < (uses * (2 * i + 1)) / 10) await this.ticker.after(20)
      const node = this.nodes.get(id) as PikoProcess
      console.log(`${id} stops; ${this.outcomes.length} agents are done`)
      process.kill(node.pid as number, this.flags.text('stop'))
      await node.ended
      await this.startNode(id)
    }
  }

  private async startNode(id: string): Promise<void> {
    const ports = this.ports.get(id) ?? (await freePorts('proxy', 'upstream', 'admin', 'gossip'))
    const others = [...this.ports].filter(([other]) => other !== id)
    const stateUrl = this.flags.text('state-url')
    this.ports.set(id, ports)
    const node = new PikoProcess(id, [
      process.execPath,
      'build/piko.cjs',
      'server',
      `--cluster.node-id=${id}`,
      `--cluster.secret=${SECRET}`,
      `--upstream.auth.hmac-secret-key=${SECRET}`,
      '--shutdown.delay=0',
      stateUrl === undefined ? `--state-dir=${join(this.folder, id)}` : `--state-url=${stateUrl}`,
      ...others.map(([, { gossip }]) => `--cluster.join=127.0.0.1:${gossip}`),
      ...Object.entries(ports).map(([name, port]) => {
        return `--${name.replace('gossip', 'cluster.gossip')}.bind-addr=127.0.0.1:${port}`
      }),
    ])
    this.nodes.set(id, node)
    await node.waitForMessage('node started')
  }

  private startDevices(joinKey: string, names: readonly string[]): void {
    const program = ['--import', 'tsx', join(import.meta.dirname, 'devices.ts')]
    const url = `http://127.0.0.1:${this.balancer.port}`
    const shared = [url, joinKey, this.folder, String(this.flags.number('seconds') * 1_000)]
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
  private async hasAll(id: string, names: readonly string[]): Promise<boolean> {
    type Held = { kind: string; key: string; value: { publicKey?: string } }
    const { records } = await this.api<{ records: Held[] }>(id, 'records/export', {})
    const agents = records.filter(({ kind }) => kind === 'agent')
    const right = agents.filter(({ key, value }) => {
      const pem = readFileSync(join(this.folder, key, 'agent.key'))
      return createPublicKey(pem).export({ format: 'jwk' }).x === value.publicKey
    })
    const { join_keys: keys } = await this.api<{ join_keys: { used: number }[] }>(id, 'join-keys')
    const counts = [agents.length, right.length, keys[0]?.used]
    console.log(`${id}: agents, those with the key of their device, uses: ${counts.join(', ')}`)
    return counts.every((count) => count === names.length)
  }

  /** How many of these agents are admitted, when they ask at once and each at another node. */
  private async admitted(joinKey: string, names: readonly string[]): Promise<number> {
    const ports = [...this.ports.values()]
    const attempts = names.map(async (name, i) => {
      const url = `http://127.0.0.1:${ports[i]?.upstream}`
      const token = enroll({ url, name, joinKey, stateDir: join(this.folder, name) })
      for (; ; await this.ticker.after(200)) {
        const error = await token().then(Boolean, (thrown: PikoError) => thrown)
        if (typeof error === 'boolean' || !error.retryable) return error === true
      }
    })
    return (await Promise.all(attempts)).filter(Boolean).length
  }

  private async api<Result>(id: string, path: string, body?: object): Promise<Result> {
    const post = { method: 'POST', headers: { 'content-type': 'application/json' } }
    const url = `http://127.0.0.1:${this.ports.get(id)?.admin}/api/v1/${path}`
    const response = await fetch(url, body && { ...post, body: JSON.stringify(body) })
    if (!response.ok) throw new Error(`${path}: ${await response.text()}`)
    return (await response.json()) as Result
  }
}
