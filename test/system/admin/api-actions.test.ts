import { connect } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { formatHostPort } from '#std/host-port.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import {
  metricOf,
  startBalancer,
  startCluster,
  startNodeProcess,
  type ClusterMember,
} from '../../support/piko/cluster.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { startAgent } from '../../support/piko/piko.ts'
import { skipWithout } from '../../support/runner/skip-without.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'

/** What operators do by the API, from another node and under load. */

const FLAGS = ['--cluster.secret=a-secret-of-at-least-thirty-two-bytes', '--grace-period=20s']

async function clusterWithAgent() {
  const nodes = (await startCluster(3, { flags: FLAGS })) as [
    ClusterMember,
    ClusterMember,
    ClusterMember,
  ]
  const service = await HttpService.start((_request, response) => void response.end('ok'))
  onTestFinished(async () => service.close())
  const upstreams = await startBalancer(() => nodes.map(({ addresses }) => addresses.upstream))
  await startAgent(upstreams, service, { flags: ['--connect.tunnels=2'] })
  const api = new ApiClient(nodes[0])
  await expect.poll(async () => (await api.get<Listing>('listTunnels')).tunnels.length).toBe(2)
  // The listing asks each node directly, but routes spread by gossip, which takes longer.
  for (const { addresses } of nodes)
    await expect.poll(async () => (await send(addresses.proxy)).status).toBe(200)
  return { nodes, api }
}

/** Sends requests to a node, four at a time, until it is stopped. Returns what failed. */
function load({ addresses }: ClusterMember): { stop(): Promise<string[]> } {
  const failures: string[] = []
  const state = { isRunning: true }
  onTestFinished(() => void (state.isRunning = false))
  const client = async (): Promise<void> => {
    while (state.isRunning) {
      const outcome = await send(addresses.proxy).then(({ status }) => status, String)
      if (outcome !== 200) failures.push(String(outcome))
    }
  }
  const clients = Array.from({ length: 4 }, client)
  return {
    async stop() {
      state.isRunning = false
      await Promise.all(clients)
      return failures
    },
  }
}

interface Listing {
  readonly tunnels: readonly { readonly id: string; readonly node_id: string }[]
}

test("drain moves a node's tunnels away and undrain makes it ready again, without failing a request", async () => {
  const { nodes, api } = await clusterWithAgent()
  const tunnelsOf = async (node: string) =>
    (await api.get<Listing>('listTunnels', { query: { node } })).tunnels.length
  const { tunnels } = await api.get<Listing>('listTunnels')
  const id = tunnels.find(({ node_id: node }) => node !== 'n1')?.node_id ?? ''
  const drained = nodes.find((node) => node.id === id) as ClusterMember
  const clients = load(nodes[0])
  const ready = async () => metricOf(drained, 'piko_node_ready')

  expect(await api.get('drainNode', { params: { id } })).toMatchObject({ id, draining: true })
  await expect.poll(async () => tunnelsOf(id)).toBe(0)
  expect(await ready()).toBe(0)
  expect(await api.get('getNode', { params: { id } })).toMatchObject({ report: { draining: true } })
  // It serves the clients that still come.
  expect((await send(drained.addresses.proxy)).status).toBe(200)

  expect(await api.get('undoDrain', { params: { id } })).toMatchObject({ id, draining: false })
  expect(await ready()).toBe(1)
  expect(await api.get('getNode', { params: { id } })).toMatchObject({
    report: { draining: false },
  })
  expect(await clients.stop()).toEqual([])
})

test('undrain is rejected for a node that is shutting down', async () => {
  const [n1] = (await startCluster(1, { flags: FLAGS })) as [ClusterMember]
  // A program, which the test can end long before its delay is over.
  const stopping = await startNodeProcess('n2', [
    ...FLAGS,
    `--cluster.join=${formatHostPort(n1.addresses.gossip)}`,
    '--grace-period=1h',
    '--shutdown.delay=10m',
  ])
  const api = new ApiClient(n1)
  const params = { id: 'n2' }
  await expect.poll(async () => (await api.call('drainNode', { params })).status).toBe(200)
  stopping.program.child.kill('SIGTERM')
  await stopping.program.line(/"msg":"node leaving"/)
  const error = 'the node is stopping'
  expect(await api.call('undoDrain', { params })).toMatchObject({ status: 409, body: { error } })
  expect((await send(stopping.admin, { path: '/ready' })).status).toBe(503)
})

test('disconnecting a tunnel makes the agent open a new one, without failing a request', async () => {
  const { nodes, api } = await clusterWithAgent()
  const clients = load(nodes[0])
  const [tunnel] = (await api.get<Listing>('listTunnels')).tunnels
  const params = { id: tunnel?.id ?? '' }
  await api.get('disconnectTunnel', { params })
  const isGone = async () => (await api.call('getTunnel', { params })).status === 404
  await expect.poll(isGone).toBe(true)
  await expect.poll(async () => (await api.get<Listing>('listTunnels')).tunnels.length).toBe(2)
  expect(await clients.stop()).toEqual([])
})

test('a ban can be listed and lifted through another node', async () => {
  skipWithout('loopback range')
  const flags = [...FLAGS, '--proxy.limits.exempt=192.0.2.1']
  const [n1, n2] = (await startCluster(2, { flags })) as [ClusterMember, ClusterMember]
  const api = new ApiClient(n1)
  // Another loopback address than that of the test, which the ban leaves alone.
  const address = '127.0.1.1'
  const request = async (text: string): Promise<string> => {
    const { port } = n2.addresses.proxy
    const client = connect({ host: '127.0.0.1', port, localAddress: address })
    onTestFinished(() => void client.destroy())
    const response = new Promise((resolve) => client.once('data', resolve))
    client.on('error', () => {}).write(text)
    return String(await response)
  }
  const endless = `GET / HTTP/1.1\r\nX: ${'x'.repeat(1_000_000)}`
  expect(await request(endless)).toMatch(/^HTTP\/1\.1 431 /)
  const bans = async () => {
    const { nodes } = await api.get<{ nodes: readonly { bans: object[] }[] }>('getLimits')
    return nodes.map((node) => node.bans)
  }
  await expect.poll(bans).toMatchObject([[], [{ port: 'proxy', address }]])

  const lifted = { address, nodes: ['n2'], missing_nodes: [] }
  expect(await api.get('liftBan', { params: { address } })).toEqual(lifted)
  expect(await bans()).toEqual([[], []])
  expect(await request('GET / HTTP/1.1\r\nHost: a.example\r\n\r\n')).toMatch(/^HTTP\/1\.1 502 /)
})

test('each admin action is logged with its caller, and is denied without the write scope', async () => {
  const key = makeSigningKey('HS256')
  const [n1] = (await startCluster(1, {
    flags: [...FLAGS, `--admin.auth.hmac-secret-key=${key.verifier}`],
  })) as [ClusterMember]
  const as = async (admin: 'read' | 'write') => {
    const token = await signToken(key, { sub: 'ops@example.com', piko: { admin } })
    return new ApiClient(n1, { authorization: `Bearer ${token}` })
  }
  const call = { params: { id: 'local' } }
  expect(await (await as('read')).call('rebalanceNode', call)).toMatchObject({ status: 403 })
  expect(n1.log.count('admin action')).toBe(0)
  const writer = await as('write')
  expect(await writer.get('rebalanceNode', call)).toEqual({ id: 'n1', moving: 0 })
  expect(await writer.call('drainNode', call)).toMatchObject({
    status: 409,
    body: { error: expect.stringContaining('no other node can take its tunnels') },
  })
  const about = { caller: 'ops@example.com', 'client-ip': '127.0.0.1', 'target-id': 'local' }
  expect(n1.log.fieldsOf('admin action')).toEqual([
    { operation: 'rebalanceNode', ...about, outcome: 'done' },
    {
      operation: 'drainNode',
      ...about,
      outcome: 'refused',
      status: 409,
      reason: expect.stringContaining('no other node can take its tunnels'),
    },
  ])
})
