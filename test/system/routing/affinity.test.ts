import { expect, onTestFinished, test } from 'vitest'
import type { ClusterMember } from '../../support/piko/cluster.ts'
import { metricOf, startCluster } from '../../support/piko/cluster.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { startAgent, type RunningAgent } from '../../support/piko/piko.ts'

/** Requests that belong together reach the same one of several services, through every node. */

interface Replicas {
  readonly nodes: readonly [ClusterMember, ClusterMember, ClusterMember]
  readonly agents: readonly RunningAgent[]
}

/** Three nodes. Two services have an agent each, at the first node and at the second. */
async function twoReplicas(flags: readonly string[], yaml = ''): Promise<Replicas> {
  const nodes = (await startCluster(3, { yaml })) as unknown as Replicas['nodes']
  const agents = await Promise.all(
    ['a', 'b'].map(async (name, i) => {
      const service = await HttpService.start((request, response) => {
        const session = request.headers['mcp-session-id']
        if (request.method === 'POST') response.setHeader('Mcp-Session-Id', session ?? 'new')
        response.end(`${name} ${String(session)}`)
      })
      onTestFinished(async () => service.close())
      return startAgent((nodes[i] as ClusterMember).addresses.upstream, service, { flags })
    }),
  )
  await Promise.all(
    nodes.map(async (node) => {
      await Promise.all(
        nodes.slice(0, 2).map(async (owner) => {
          if (owner !== node) await knowsListener(node, owner)
        }),
      )
    }),
  )
  return { nodes, agents }
}

async function knowsListener(node: ClusterMember, owner: ClusterMember): Promise<void> {
  await node.log.entry('listener changed', (fields) => fields['node-id'] === owner.id)
}

/** What each node responds to the same request. */
async function throughEach(
  nodes: readonly ClusterMember[],
  headers: Readonly<Record<string, string>> = {},
): Promise<string[]> {
  return Promise.all(
    nodes.map(async ({ addresses }) => {
      const { status, body } = await send(addresses.proxy, { headers })
      return `${status} ${body.toString()}`
    }),
  )
}

test('header affinity: the same header value reaches the same service through every node', async () => {
  const { nodes } = await twoReplicas(['--affinity', 'header:X-User'])
  const services = new Set<string>()
  for (let user = 0; user < 20; user++) {
    const responses = new Set(await throughEach(nodes, { 'x-user': String(user) }))
    expect(responses.size).toBe(1)
    for (const response of responses) services.add(response)
  }
  expect(services.size).toBe(2)
})

test('client affinity: a client reaches the same service through every node', async () => {
  const { nodes } = await twoReplicas([], 'proxy: {affinity: [{endpoint: "*", mode: client}]}')
  expect(new Set(await throughEach([...nodes, ...nodes])).size).toBe(1)
})

test('cookie affinity: a client sticks to one service, and moves to another when that one disconnects', async () => {
  const { nodes, agents } = await twoReplicas(['--affinity', 'cookie:replica'])
  const first = await send(nodes[2].addresses.proxy)
  const [cookie = ''] = first.headers['set-cookie'] ?? []
  expect(cookie).toMatch(/^replica=[0-9a-f]{16}; Path=\/; HttpOnly; SameSite=Lax$/)
  const headers = { cookie: `theme=dark; ${cookie.split(';')[0] ?? ''}` }
  const responses = await throughEach([...nodes, ...nodes], headers)
  expect(new Set(responses)).toEqual(new Set([`200 ${first.body.toString()}`]))

  await agents[first.body.toString().startsWith('a') ? 0 : 1]?.stop()
  const moved = await send(nodes[2].addresses.proxy, { headers })
  expect(moved.body.toString()).not.toBe(first.body.toString())
  expect(moved.headers['set-cookie']?.[0]).not.toBe(cookie)
  const decisions = 'piko_routing_decisions_total{mode="cookie",outcome="moved"}'
  expect(await metricOf(nodes[2], decisions)).toBe(1)
})

test('MCP affinity: a session sticks to one service, and gets 404 when that service disconnects', async () => {
  const { nodes, agents } = await twoReplicas(['--affinity', 'mcp'], 'proxy: {hold: 100ms}')
  const first = await send(nodes[2].addresses.proxy, { method: 'POST' })
  const session = String(first.headers['mcp-session-id'])
  expect(session).toMatch(/^pk1-[0-9a-f]{16}\.new$/)
  const [name] = first.body.toString()
  const responses = await throughEach([...nodes, ...nodes], { 'mcp-session-id': session })
  expect(new Set(responses)).toEqual(new Set([`200 ${name} new`]))

  await agents[name === 'a' ? 0 : 1]?.stop()
  const gone = await send(nodes[2].addresses.proxy, { headers: { 'mcp-session-id': session } })
  expect(gone.status).toBe(404)
  expect(JSON.parse(gone.body.toString())).toMatchObject({ error: { code: -32_001 } })
  const others = await throughEach(nodes, { 'mcp-session-id': 'own' })
  expect(new Set(others)).toEqual(new Set([`200 ${name === 'a' ? 'b' : 'a'} own`]))
})
