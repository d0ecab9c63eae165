import { expect, onTestFinished, test } from 'vitest'
import { NodeWaitList } from '#sdk/tunnels/node-wait.ts'
import { ListenerTunnel } from '#sdk/tunnels/listener-tunnel.ts'
import { MuxSharedState } from '#io/mux/mux-connection.ts'
import { formatHostPort } from '#std/host-port.ts'
import type { ClusterMember } from '../support/piko/cluster.ts'
import {
  adminPage,
  waitForEndpoint,
  startBalancer,
  startCluster,
  startMember,
  startNodeProcess,
} from '../support/piko/cluster.ts'
import { send } from '../support/http/http-client.ts'
import { HttpService } from '../support/http/http-service.ts'
import { ENDPOINT, startAgent, startServer } from '../support/piko/piko.ts'

/** A listener holds tunnels to different nodes, so that the death of a node is not noticed. */

const TWO = ['--connect.tunnels', '2']
const PATIENT = ['--grace-period', '20s']

async function service(): Promise<HttpService> {
  const started = await HttpService.start((_request, response) => void response.end('here'))
  onTestFinished(async () => started.close())
  return started
}

async function countAt(node: ClusterMember): Promise<number> {
  const { text } = await adminPage(node, '/status/upstream/endpoints')
  return (JSON.parse(text) as Record<string, number>)[ENDPOINT] ?? 0
}

test("a listener's two tunnels go to different nodes, and the tunnel on a draining node moves to a third", async () => {
  const nodes = (await startCluster(3, { flags: PATIENT })) as [
    ClusterMember,
    ClusterMember,
    ClusterMember,
  ]
  const live = new Set(nodes)
  const upstream = await startBalancer(() => [...live].map(({ addresses }) => addresses.upstream))
  const agent = await startAgent(upstream, await service(), { flags: TWO })
  await agent.log.logged('connected', 2)
  const counts = await Promise.all(nodes.map(countAt))
  expect(counts.toSorted((a, b) => a - b)).toEqual([0, 1, 1])

  const leaving = nodes[counts.indexOf(1)] as ClusterMember
  live.delete(leaving)
  const stopped = leaving.stop()
  await agent.log.logged('connected', 3)
  await stopped
  expect(await Promise.all([...live].map(countAt))).toEqual([1, 1])
})

test('a listener opens its second tunnel when a second node joins the cluster', async () => {
  const n1 = await startMember('n1', PATIENT)
  const live = new Set([n1])
  const upstream = await startBalancer(() => [...live].map(({ addresses }) => addresses.upstream))
  const agent = await startAgent(upstream, await service(), { flags: TWO })
  await agent.log.logged('connected')
  const join = `--cluster.join=${formatHostPort(n1.addresses.gossip)}`
  const n2 = await startMember('n2', [join, ...PATIENT])
  live.add(n2)
  const arrived = n2.log.logged('upstream connected')
  const state = { arrived: false }
  void arrived.then(() => (state.arrived = true))
  while (!state.arrived) {
    expect((await send(n1.addresses.proxy, { method: 'POST' }, 'x')).status).toBe(200)
  }
  await waitForEndpoint(n2, 'n1')
  await n1.log.logged('upstream disconnected')
  await agent.log.logged('connected', 3)
  expect(await Promise.all([n1, n2].map(countAt))).toEqual([1, 1])
})

test('a listener configured for two tunnels opens only one to a single-node cluster', async () => {
  const node = await startServer()
  const agent = await startAgent(node.addresses.upstream, await service(), { flags: TWO })
  await node.log.logged('upstream connected')
  expect((await send(node.addresses.proxy)).status).toBe(200)
  expect(agent.log.count('connected')).toBe(1)
})

test("with two tunnels, no request fails after one tunnel's node is killed", async () => {
  const [n1, n3] = (await startCluster(2)) as [ClusterMember, ClusterMember]
  const join = `--cluster.join=${formatHostPort(n1.addresses.gossip)}`
  const victim = await startNodeProcess('victim', [join])
  await n3.log.entry('node joined', (fields) => fields['node-id'] === 'victim')
  const ports = [n1.addresses.upstream, victim.upstream]
  const agent = await startAgent(await startBalancer(() => ports), await service(), { flags: TWO })
  await agent.log.logged('connected', 2)
  await Promise.all([waitForEndpoint(n3, 'n1'), waitForEndpoint(n3, 'victim')])
  await send(n3.addresses.proxy)

  await victim.program.stop('SIGKILL')
  for (let i = 0; i < 50; i++) {
    expect((await send(n3.addresses.proxy, { method: 'POST' }, 'x')).status).toBe(200)
    // Without a second tunnel it would have waited for the agent to dial again.
    if (i === 0) expect(agent.log.count('connected')).toBe(2)
  }
})

test('a tunnel that connects on its first attempt reports the cluster size to tunnels that are waiting for a new node to join', async () => {
  const [node] = (await startCluster(2)) as [ClusterMember, ClusterMember]
  const nodeWaitList = new NodeWaitList()
  const told = new Promise<number>((resolve) => {
    nodeWaitList.waitForNewNode({ siblingCount: 1, onNodeJoined: resolve, onNodesReachable() {} })
  })
  const tunnel = new ListenerTunnel(
    {
      url: `http://127.0.0.1:${node.addresses.upstream.port}`,
      endpointId: ENDPOINT,
      connectTimeoutMs: 10_000,
      runtime: new MuxSharedState(),
      nodeWaitList,
    },
    { accepted() {}, onConnected() {}, onDisconnected() {}, onRejected() {} },
  )
  onTestFinished(() => tunnel.destroy())
  tunnel.start()
  expect(await told).toBe(2)
})
