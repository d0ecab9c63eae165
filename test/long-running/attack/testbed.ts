import { hashSync } from 'bcryptjs'
import { withDescendants } from '../../../benchmarks/process-usage.ts'
import { ProcessCluster, SECRET } from '../cluster/process-cluster.ts'
import { ADDRESSES, BUFFERED_MAX_BYTES, USER } from './layout.ts'
import { LISTED_NAME } from './name-server.ts'
import type { Services } from './services.ts'

/** The ways from the clients to the agents: the columns of the table. */
export const WAYS = ['own', 'relayed', 'workers'] as const

export type Way = (typeof WAYS)[number]

/** A list of exempt addresses replaces the default, which has the loopback. */
const LIMITS = { exempt: ['192.0.2.1'] }

const BCRYPT_COST = 10

interface LimitList {
  readonly nodes: readonly { readonly bans: readonly { readonly address: string }[] }[]
}

/** The nodes and agents of one way. No address but the trusted proxy's is exempt from bans. */
export class Testbed {
  readonly services: Services
  /** Caches the baseline median latency of quiet clients, keyed by their options. */
  readonly quietMs = new Map<string, number>()
  private readonly cluster: ProcessCluster
  private readonly tunnelFailures = new Set<string>()

  private constructor(services: Services, way: Way, program?: string) {
    this.services = services
    const users = services.file('users', `${USER.name}:${hashSync(USER.password, BCRYPT_COST)}\n`)
    const config = {
      workers: way === 'workers' ? 2 : 1,
      proxy: {
        limits: LIMITS,
        access_log: { disable: true },
        trusted_proxies: [ADDRESSES.trustedProxy],
        access: [{ endpoint: 'guarded', allow: ['basic'], users_file: users }],
        // Strict mode would refuse the attacks that use the TCP route.
        forwarded: 'replace',
      },
      upstream: { limits: LIMITS },
      admin: { limits: LIMITS },
      cluster: { secret: SECRET },
      limits: { max_buffered_bytes: BUFFERED_MAX_BYTES },
    }
    this.cluster = new ProcessCluster({
      program,
      nodeFlags: ({ name, stateDir }) => [
        this.cluster.configFlag(name, config),
        `--state-dir=${stateDir}`,
      ],
    })
  }

  /** `program` is `piko`; the bundle of this checkout by default. */
  static async start(services: Services, way: Way, program?: string): Promise<Testbed> {
    const testbed = new Testbed(services, way, program)
    await testbed.startNodes(way)
    await testbed.startAgents()
    return testbed
  }

  /** The processes of the nodes, with their workers. */
  pids(): number[] {
    return withDescendants(this.cluster.nodes.flatMap((node) => node.process?.pid ?? []))
  }

  /** Lists the lost tunnels and exited processes so far, and bans of anyone but an attacker. */
  async collectFailures(): Promise<string[]> {
    const response = await this.api('limits').catch(() => undefined)
    const failures = [...this.tunnelFailures, ...this.cluster.failures]
    if (response?.ok !== true) return [...failures, 'the node does not list its bans']
    const { nodes } = (await response.json()) as LimitList
    const banned = new Set(nodes.flatMap(({ bans }) => bans.map(({ address }) => address)))
    const protectedAddresses = Object.entries({ ...ADDRESSES, node: '127.0.0.1' })
    const bans = protectedAddresses.filter(([, address]) => banned.has(address))
    return [...failures, ...bans.map(([name]) => `${name} is banned`)]
  }

  async stop(): Promise<void> {
    await this.cluster.stop()
  }

  private async startNodes(way: Way): Promise<void> {
    const { proxy, upstream, admin, gossip } = this.services.ports
    const isRelayed = way === 'relayed'
    await this.cluster.addNode({ ports: { proxy, admin, gossip, ...(!isRelayed && { upstream }) } })
    if (isRelayed) await this.cluster.addNode({ ports: { upstream } })
  }

  private async startAgents(): Promise<void> {
    const { ports, authority, names } = this.services
    const https = (id: string, port: number) => ({
      endpoint_id: id,
      addr: `https://127.0.0.1:${port}`,
      tls: { root_cas: authority.cert },
      access_log: { disable: true },
    })
    const named = (['go', 'nginx', 'rotating', 'haproxy'] as const).map((it) =>
      https(it, ports[it]),
    )
    const http1 = { ...https('http1', ports.go), http_client: { http2: 'off' } }
    await Promise.all([
      this.startAgent('agent', [...named, http1, https('guarded', ports.go)]),
      this.startAgent('otherAgent', [https('other', ports.go)]),
      names.unavailableReason === undefined ? this.startNetwork() : undefined,
    ])
  }

  /** The entry with an address makes the agent resolve every name that a caller asks for. */
  private async startNetwork(): Promise<void> {
    const { ports, names } = this.services
    const target = `${LISTED_NAME}:${ports.plain}`
    const allow = [target, `127.0.0.1:${ports.plain}`]
    const listener = { endpoint_id: 'network', protocol: 'network', allow }
    await this.startAgent('networkAgent', [listener], names.prefix)
    const response = await this.api('services', {
      id: 'listed',
      via: 'network',
      target,
      protocol: 'http',
    })
    if (!response.ok) throw new Error(`no service in the network: ${await response.text()}`)
  }

  private async startAgent(
    name: 'agent' | 'otherAgent' | 'networkAgent',
    listeners: readonly object[],
    prefix: readonly string[] = [],
  ): Promise<void> {
    const connect = { url: `http://127.0.0.1:${this.services.ports[name]}`, tunnels: 1 }
    const agent = this.cluster.spawnAgent(name, { listeners, connect }, { prefix })
    await agent.waitForMessage('connected', listeners.length)
    agent.onLine(({ fields: { msg, reason } }) => {
      if (msg === 'disconnected')
        this.tunnelFailures.add(`${name} lost a tunnel: ${String(reason)}`)
      // A tunnel that ended in an orderly way shows only by its successor.
      if (msg === 'connected') this.tunnelFailures.add(`${name} connected again`)
    })
  }

  private async api(path: string, body?: object): Promise<Response> {
    return fetch(`http://127.0.0.1:${this.services.ports.admin}/api/v1/${path}`, {
      headers: { 'content-type': 'application/json', connection: 'close' },
      signal: AbortSignal.timeout(10_000),
      ...(body && { method: 'POST', body: JSON.stringify(body) }),
    })
  }
}
