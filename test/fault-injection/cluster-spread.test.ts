import { onTestFinished, expect, test } from 'vitest'
import { TcpBalancer } from '#cli/test-cluster/tcp-balancer.ts'
import type { BalancerPolicy } from '#cli/test-cluster/tcp-balancer.ts'
import { formatHostPort } from '#std/host-port.ts'
import type { HostPort } from '#std/host-port.ts'
import { adminPage, freeAddress, startMember } from '../support/piko/cluster.ts'
import type { ClusterMember } from '../support/piko/cluster.ts'
import { send } from '../support/http/http-client.ts'
import { HttpService } from '../support/http/http-service.ts'
import { startAgentOf } from '../support/piko/piko.ts'
import type { RunningAgent } from '../support/piko/piko.ts'
import { eventually } from '../support/runner/eventually.ts'

/** Every listener of an agent keeps its tunnels on different nodes, whatever falls at a time. */

const ENDPOINTS = Array.from({ length: 20 }, (_, i) => `e${i}`)

/** Three nodes behind load balancers, one for agents and one for clients. */
class World {
  readonly nodes = new Map<string, ClusterMember>()
  /** Nodes that the balancer for agents does not lead to. */
  readonly hidden = new Set<string>()
  private readonly policy: BalancerPolicy
  private readonly gracePeriod: string
  private readonly gossips = new Map<string, HostPort>()
  private upstream: TcpBalancer
  private readonly proxies = new TcpBalancer(() => this.portsOf('proxy'))
  private upstreamAddress: HostPort = { host: '127.0.0.1', port: 0 }
  private proxyAddress: HostPort = this.upstreamAddress
  private isOver = false
  /** Requests that were answered with anything but 200. */
  readonly failed: string[] = []

  private constructor(policy: BalancerPolicy, gracePeriod: string) {
    this.policy = policy
    this.gracePeriod = gracePeriod
    this.upstream = this.createBalancer()
  }

  static async start(policy: BalancerPolicy, gracePeriod: string): Promise<World> {
    const world = new World(policy, gracePeriod)
    for (const id of ['n1', 'n2', 'n3']) world.gossips.set(id, await freeAddress())
    await world.startNodes(['n1', 'n2', 'n3'])
    // Nodes that start together can be ready before they know each other's two addresses.
    for (const { log } of world.nodes.values()) await log.logged('node advertised an address', 4)
    world.upstreamAddress = await world.upstream.listen(world.upstreamAddress, 'upstream')
    world.proxyAddress = await world.proxies.listen(world.proxyAddress, 'proxy')
    onTestFinished(async () => {
      world.isOver = true
      await Promise.all([world.upstream.close(), world.proxies.close()])
    })
    return world
  }

  async agent(endpointIds: readonly string[] = ENDPOINTS): Promise<RunningAgent> {
    const service = await HttpService.start((_request, response) => void response.end('here'))
    onTestFinished(async () => service.close())
    const metrics = ['--server.enabled=true', '--server.bind-addr', '127.0.0.1:0']
    const flags = ['--connect.tunnels', '2', ...metrics]
    return startAgentOf(this.upstreamAddress, service, { endpointIds, flags })
  }

  async startNodes(ids: readonly string[]): Promise<void> {
    await Promise.all(ids.map(async (id) => this.startNode(id)))
  }

  async stopNodes(ids: readonly string[]): Promise<void> {
    const stopping = ids.map(async (id) => {
      const node = this.nodes.get(id)
      this.nodes.delete(id)
      await node?.stop()
    })
    await Promise.all(stopping)
  }

  /** Every tunnel through it is cut, all at once, and it is back at the same address. */
  async restartBalancer(): Promise<void> {
    await this.upstream.close()
    this.upstream = this.createBalancer()
    await this.upstream.listen(this.upstreamAddress, 'upstream')
  }

  /** Requests for all endpoints, one after the other, until the test ends. */
  async request(): Promise<void> {
    for (let i = 0; !this.isOver; i++) {
      const endpoint = ENDPOINTS[i % ENDPOINTS.length] as string
      const headers = { 'x-piko-endpoint': endpoint }
      const answer = await send(this.proxyAddress, { headers }).catch(String)
      const status = typeof answer === 'string' ? answer : answer.status
      if (status !== 200 && !this.isOver) this.failed.push(`${endpoint}: ${status}`)
    }
  }

  /** Resolves when gossip has told every node of every endpoint. */
  async known(): Promise<void> {
    for (const { addresses } of this.nodes.values()) {
      for (const endpoint of ENDPOINTS) {
        const headers = { 'x-piko-endpoint': endpoint }
        await eventually(async () => {
          const { status } = await send(addresses.proxy, { headers })
          if (status !== 200) throw new Error(`${endpoint}: ${status}`)
        })
      }
    }
  }

  /** Resolves when each endpoint has one tunnel at each of two nodes; `soak:spread` times that. */
  async spread(endpointIds = ENDPOINTS): Promise<void> {
    await eventually(async () => {
      const wrong = await this.misplaced(endpointIds)
      if (wrong.length > 0) throw new Error(`not on two nodes: ${wrong.join(', ')}`)
    })
  }

  private async misplaced(endpointIds: readonly string[]): Promise<string[]> {
    const counts = await Promise.all(
      Array.from(this.nodes.values(), async (node) => {
        const { text } = await adminPage(node, '/status/upstream/endpoints')
        return JSON.parse(text) as Record<string, number>
      }),
    )
    return endpointIds.filter((endpoint) => {
      const tunnels = counts.flatMap((count) => count[endpoint] ?? [])
      return tunnels.join(' ') !== '1 1'
    })
  }

  private async startNode(id: string): Promise<void> {
    const gossip = this.gossips.get(id) as HostPort
    const join = [...this.gossips.values()].map(formatHostPort).join(',')
    const node = await startMember(id, [
      '--cluster.gossip.bind-addr',
      formatHostPort(gossip),
      '--cluster.join',
      join,
      '--grace-period',
      this.gracePeriod,
      // A request waits while all tunnels are dialled anew, however long a busy machine takes.
      '--proxy.hold',
      '1m',
    ])
    this.nodes.set(id, node)
  }

  private createBalancer(): TcpBalancer {
    return new TcpBalancer(() => this.portsOf('upstream'), this.policy)
  }

  private portsOf(port: 'upstream' | 'proxy'): HostPort[] {
    const shown = [...this.nodes].filter(([id]) => port === 'proxy' || !this.hidden.has(id))
    return shown.map(([, { addresses }]) => addresses[port])
  }
}

async function metricOfAgent({ log }: RunningAgent): Promise<number> {
  const [serving] = log.fieldsOf('serving metrics')
  const page = await fetch(`http://127.0.0.1:${String(serving?.['port'])}/metrics`)
  const line = /^piko_agent_listeners_on_one_node (\d+)$/m.exec(await page.text())
  return Number(line?.[1])
}

const POLICIES = ['round-robin', 'least-connections'] as const

test.each(POLICIES)(
  'every listener reconnects to two distinct nodes after the load balancer or some nodes ' +
    'restart (%s)',
  async (policy) => {
    const world = await World.start(policy, '20s')
    const agent = await world.agent()
    await world.spread()
    await world.known()
    void world.request()

    const lost = agent.log.count('disconnected')
    await world.restartBalancer()
    await agent.log.logged('disconnected', lost + 2 * ENDPOINTS.length)
    await world.spread()

    await world.stopNodes(['n2', 'n3'])
    await world.startNodes(['n2', 'n3'])
    await world.spread()

    await world.stopNodes(['n1'])
    await world.startNodes(['n1'])
    await world.spread()
    expect(world.failed).toEqual([])
    expect(await metricOfAgent(agent)).toBe(0)
    await agent.stop()
  },
)

test.each(POLICIES)(
  'every listener reconnects to two distinct nodes after a full cluster outage (%s)',
  async (policy) => {
    const world = await World.start(policy, '1s')
    const agent = await world.agent()
    await world.spread()
    await world.stopNodes(['n1', 'n2', 'n3'])
    await world.startNodes(['n1', 'n2', 'n3'])
    await world.spread()
    expect(await metricOfAgent(agent)).toBe(0)
    await agent.stop()
  },
)

test('an agent metric counts the listeners that can reach only one node', async () => {
  const world = await World.start('round-robin', '1s')
  // The balancer does not know the others.
  world.hidden.add('n2').add('n3')
  const agent = await world.agent()
  await agent.log.logged('connected', ENDPOINTS.length)
  expect(await metricOfAgent(agent)).toBe(ENDPOINTS.length)
  world.hidden.delete('n3')
  await world.spread()
  expect(await metricOfAgent(agent)).toBe(0)
})

test('a listener reaches a second node even if the load balancer strongly prefers one node', async () => {
  const world = await World.start('least-connections', '1s')
  world.hidden.add('n3')
  await world.agent()
  await world.spread()
  // Twenty tunnels on either of the others: more than a listener can hold at the third.
  world.hidden.delete('n3')
  const late = await world.agent(['late'])
  // The nodes exchange upstreams once a second, until the third has as many as the others.
  await world.spread([...ENDPOINTS, 'late'])
  expect(await metricOfAgent(late)).toBe(0)
})
