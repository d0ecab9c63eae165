import { expect, test } from 'vitest'
import { waitForEndpoint, startBalancer, startCluster } from '../../support/piko/cluster.ts'
import { INVALID_HOST_LABEL_WARNING } from '#std/host-label.ts'
import type { HostPort } from '#std/host-port.ts'
import type { ClusterMember } from '../../support/piko/cluster.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { LogWatch } from '../../support/piko/log-watch.ts'
import {
  ENDPOINT,
  dialPort,
  startAgent,
  startServer,
  startTcpAgent,
} from '../../support/piko/piko.ts'
import type { RunningAgent, RunningServer } from '../../support/piko/piko.ts'
import { startListener, startNode } from '../../support/piko/sdk.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'
import { lineValue } from '../../support/http/wire.ts'

/** Endpoint ids with capitals, named by hosts, which have no case (RFC 9110 §4.2.3). */

/** A service that says its name, registered at a node under this endpoint id. */
async function register(node: RunningServer, endpointId: string): Promise<void> {
  const service = await HttpService.start((_request, response) => {
    response.end(endpointId)
  })
  const before = node.log.count('upstream connected')
  await startAgent(node.addresses.upstream, service, { endpointId })
  await node.log.logged('upstream connected', before + 1)
}

async function ask(node: RunningServer, fields: string): Promise<{ status: number; body: string }> {
  const client = await dialPort(node.addresses.proxy)
  client.send(`GET / HTTP/1.1\r\n${fields}\r\n\r\n`)
  const { status, body } = await client.message()
  return { status, body: body.toString() }
}

const byHost = async (node: RunningServer, label: string) => ask(node, `Host: ${label}.example.com`)

const AMBIGUOUS = { status: 502, body: '{"error":"ambiguous endpoint"}\n' }

test('the Host header matches a mixed-case endpoint id case-insensitively', async () => {
  const node = await startServer()
  await register(node, 'Foo-Bar')
  for (const label of ['Foo-Bar', 'foo-bar', 'FOO-BAR']) {
    expect(await byHost(node, label)).toEqual({ status: 200, body: 'Foo-Bar' })
  }
})

test('the Host header prefers an exact match of the endpoint id, then the lowercase id', async () => {
  const node = await startServer()
  for (const id of ['Shop', 'shop', 'SHOP']) await register(node, id)
  for (const id of ['Shop', 'shop', 'SHOP']) expect((await byHost(node, id)).body).toBe(id)
  expect((await byHost(node, 'sHOP')).body).toBe('shop')
})

test('a Host header that matches several endpoints case-insensitively, but none exactly, is rejected as ambiguous', async () => {
  const node = await startServer()
  for (const id of ['Shop', 'SHOP']) await register(node, id)
  expect(await byHost(node, 'shop')).toEqual(AMBIGUOUS)
  expect((await byHost(node, 'Shop')).body).toBe('Shop')
  expect((await ask(node, 'Host: h\r\nx-piko-endpoint: SHOP')).body).toBe('SHOP')
})

test('the x-piko-endpoint header is case-sensitive', async () => {
  const node = await startServer(['--proxy.hold', '0'])
  await register(node, 'Foo-Bar')
  expect((await ask(node, 'Host: h\r\nx-piko-endpoint: foo-bar')).status).toBe(502)
  expect((await ask(node, 'Host: h\r\nx-piko-endpoint: Foo-Bar')).status).toBe(200)
})

test('case-insensitive host matching also works through another node', async () => {
  const [owner, other] = (await startCluster(2)) as [ClusterMember, ClusterMember]
  await register(owner, 'Foo-Bar')
  while ((await byHost(other, 'Foo-Bar')).status !== 200) await new Promise(setImmediate)
  expect(await byHost(other, 'foo-bar')).toEqual({ status: 200, body: 'Foo-Bar' })
})

test('a node warns about endpoint ids that differ only by case, or are not valid host labels', async () => {
  const node = await startServer()
  for (const id of ['Shop', 'shop', 'a.b']) await register(node, id)
  await register(node, ENDPOINT)
  const clients = 'clients must select it with the x-piko-endpoint header'
  const variant = `this endpoint id differs from Shop by case only, so ${clients}`
  const named = [variant, INVALID_HOST_LABEL_WARNING].map((advice) =>
    node.log.fieldsOf(advice).map((fields) => fields['endpoint-id']),
  )
  expect(named).toEqual([['shop'], ['a.b']])
})

test('a token is checked against the registered endpoint id, not the casing in the Host header', async () => {
  const key = makeSigningKey('HS256')
  const node = await startServer(['--proxy.auth.hmac-secret-key', key.verifier])
  await register(node, 'Foo-Bar')
  const askAs = async (endpointId: string) => {
    const token = await signToken(key, { piko: { endpoints: [endpointId] } })
    return ask(node, `Host: foo-bar.example.com\r\nAuthorization: Bearer ${token}`)
  }
  expect((await askAs('Foo-Bar')).body).toBe('Foo-Bar')
  expect((await askAs('foo-bar')).status).toBe(401)
})

const clientsName = 'clients must select it with the x-piko-endpoint header'

/** An agent with two tunnels where it can have them. */
async function startWatched(upstream: HostPort, endpointId: string): Promise<RunningAgent> {
  const flags = ['--connect.tunnels', '2']
  return startAgent(upstream, { port: 9 }, { endpointId, flags })
}

test('an HTTP agent warns locally about an endpoint id that is not a valid host label', async () => {
  const node = await startServer()
  const agent = await startWatched(node.addresses.upstream, 'a.b')
  expect(agent.log.fieldsOf(INVALID_HOST_LABEL_WARNING)).toEqual([{ 'endpoint-id': 'a.b' }])
  expect(agent.log.levelsOf(INVALID_HOST_LABEL_WARNING)).toEqual(['warn'])
  // The node has nothing to add.
  await agent.log.logged('connected')
  expect(agent.log.count('notice of a node')).toBe(0)
  // Clients of TCP name an endpoint exactly.
  const tcp = await startTcpAgent(node.addresses.upstream, { port: 9 }, { endpointId: 'a.b' })
  expect(tcp.log.count(INVALID_HOST_LABEL_WARNING)).toBe(0)
})

test.each([
  ['Foo', 'foo', 'Foo'],
  ['Äpfel, 100 % "quoted"', 'äpfel, 100 % "quoted"', 'Äpfel, 100 % "quoted"'],
])(
  'an agent warns once about an endpoint id that differs from %j only by case',
  async (first, second, shown) => {
    const [owner, other] = (await startCluster(2)) as [ClusterMember, ClusterMember]
    await register(owner, first)
    await waitForEndpoint(other, 'n1', { endpointId: first })
    // Both nodes say so, at each tunnel; the agent says it once.
    const balanced = await startBalancer(() => [owner.addresses.upstream, other.addresses.upstream])
    const agent = await startWatched(balanced, second)
    await agent.log.logged('connected', 2)
    const notice = `this endpoint id differs from ${shown} by case only, so ${clientsName}`
    expect(agent.log.fieldsOf('notice of a node')).toEqual([{ 'endpoint-id': second, notice }])
    expect(agent.log.levelsOf('notice of a node')).toEqual(['warn'])
  },
)

test("an SDK listener logs the node's notice about an id that differs only by case", async () => {
  const { node, url } = await startNode()
  await register(node, ENDPOINT.toUpperCase())
  const logger = new LogWatch()
  await startListener(url, { logger })
  expect(logger.fieldsOf('notice of a node')).toEqual([
    {
      'endpoint-id': ENDPOINT,
      notice:
        `this endpoint id differs from ${ENDPOINT.toUpperCase()} by case only, so ` + clientsName,
    },
  ])
})

test('notices are only sent to agents that advertise the notices feature', async () => {
  const node = await startServer()
  await register(node, 'Foo')
  const noticeTo = async (features: string): Promise<string | undefined> => {
    const agent = await dialPort(node.addresses.upstream)
    agent.send(
      'GET /piko/v1/upstream/foo HTTP/1.1\r\nHost: n\r\nConnection: Upgrade\r\n' +
        'Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n' +
        `Sec-WebSocket-Key: ${Buffer.alloc(16).toString('base64')}\r\n` +
        `x-piko-agent: id="${'0'.repeat(32)}", features=(${features})\r\n\r\n`,
    )
    return lineValue((await agent.head()).lines, 'x-piko-notice')
  }
  expect(await noticeTo('ends-in-order')).toBeUndefined()
  expect(await noticeTo('ends-in-order notices')).toContain('differs from Foo by case only')
})
