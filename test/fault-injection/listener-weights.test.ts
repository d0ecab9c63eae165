import { Pool } from 'undici'
import { expect, onTestFinished, test } from 'vitest'
import { ApiClient } from '../support/admin/api-client.ts'
import type { ClusterMember } from '../support/piko/cluster.ts'
import { startCluster } from '../support/piko/cluster.ts'
import { send } from '../support/http/http-client.ts'
import { HttpService } from '../support/http/http-service.ts'
import { agentOfConfig, ENDPOINT, startAgent, startAgentOf } from '../support/piko/piko.ts'
import { repetitions } from '../support/runner/repetitions.ts'
import { repeatDuring } from '../support/load/rolling.ts'

/** The part of the requests that each of several services gets. */

/** Requests to each node; more to measure. */
const REQUESTS = repetitions(1_000)
/** Five standard deviations of a share of 10 %: a test in two million fails by chance. */
const MARGIN = 5 * Math.sqrt((0.1 * 0.9) / REQUESTS)

const NO_LOG = '--access-log.disable=true'

type Nodes = readonly [ClusterMember, ClusterMember, ClusterMember]

async function threeNodes(yaml = '', flags: readonly string[] = []): Promise<Nodes> {
  return (await startCluster(3, {
    yaml,
    flags: [...flags, '--proxy.access-log.disable=true'],
  })) as unknown as Nodes
}

async function namedService(name: string): Promise<HttpService> {
  const service = await HttpService.start((_, response) => void response.end(name))
  onTestFinished(async () => service.close())
  return service
}

/** Resolves when `node` knows a listener with these traits on the node `owner`. */
async function knowsListener(node: ClusterMember, owner: ClusterMember, traits: string) {
  await node.log.entry('listener changed', (fields) => {
    return fields['node-id'] === owner.id && fields['traits'] === traits
  })
}

/** How many of so many requests to the node each service gets. All have to succeed. */
async function responsesBy(
  node: ClusterMember,
  count: number,
  fields: Readonly<Record<string, string>> = {},
): Promise<Map<string, number>> {
  const pool = new Pool(`http://127.0.0.1:${node.addresses.proxy.port}`, { connections: 8 })
  const counts = new Map<string, number>()
  const headers = { 'x-piko-endpoint': ENDPOINT, ...fields }
  const request = { path: '/', method: 'GET', headers } as const
  const responses = Array.from({ length: count }, async () => {
    const { body, statusCode } = await pool.request(request)
    const name = `${statusCode} ${await body.text()}`
    counts.set(name, (counts.get(name) ?? 0) + 1)
  })
  await Promise.all(responses)
  await pool.close()
  return counts
}

test('weight: requests to any node are split between services in proportion to their weights', async () => {
  const nodes = await threeNodes()
  const [first, second, third] = nodes
  const stable = { flags: ['--weight', '90', NO_LOG] }
  await startAgent(first.addresses.upstream, await namedService('stable'), stable)
  const canary = { flags: ['--weight', '10', NO_LOG] }
  await startAgent(second.addresses.upstream, await namedService('canary'), canary)
  await knowsListener(first, second, 'weight=10')
  await knowsListener(second, first, 'weight=90')
  await Promise.all([
    knowsListener(third, first, 'weight=90'),
    knowsListener(third, second, 'weight=10'),
  ])
  for (const node of nodes) {
    const counts = await responsesBy(node, REQUESTS)
    expect([...counts.keys()].toSorted()).toEqual(['200 canary', '200 stable'])
    const share = (counts.get('200 canary') ?? 0) / REQUESTS
    expect(Math.abs(share - 0.1)).toBeLessThan(MARGIN)
  }
})

test('weight 0: a service gets no new sessions but keeps its sticky ones, and no request fails', async () => {
  const [first, second, third] = await threeNodes()
  const options = { endpointIds: [ENDPOINT], settings: { affinity: 'cookie:r' } }
  const [old, other] = [await namedService('old'), await namedService('new')]
  const { agent } = await startAgentOf(first.addresses.upstream, old, options)
  await knowsListener(third, first, 'weight=100&affinity=cookie%3Ar')
  const session = await send(third.addresses.proxy)
  expect(session.body.toString()).toBe('old')
  await startAgentOf(second.addresses.upstream, other, options)
  await knowsListener(third, second, 'weight=100&affinity=cookie%3Ar')

  const drained = { ...options, settings: { ...options.settings, weight: 0 } }
  const succeed = async () => expect((await send(third.addresses.proxy)).status).toBe(200)
  const isDrained = knowsListener(third, first, 'weight=0&affinity=cookie%3Ar')
  const during = repeatDuring(Array.from({ length: 8 }), succeed, isDrained)
  agent.reload(agentOfConfig(first.addresses.upstream, old, drained))
  await during
  expect([...(await responsesBy(third, 100)).keys()]).toEqual(['200 new'])
  const cookie = session.headers['set-cookie']?.[0]?.split(';')[0]
  const { body } = await send(third.addresses.proxy, { headers: { cookie } })
  expect(body.toString()).toBe('old')
})

test('priority: requests fail over to the standby when the primary disconnects, and fail back when it returns', async () => {
  const [first, second, third] = await threeNodes()
  const standby = { flags: ['--priority', '2'] }
  await startAgent(second.addresses.upstream, await namedService('standby'), standby)
  await knowsListener(third, second, 'weight=100&priority=2')
  const main = await namedService('main')
  const agent = await startAgent(first.addresses.upstream, main)
  await knowsListener(third, first, 'weight=100')
  expect([...(await responsesBy(third, 100)).keys()]).toEqual(['200 main'])
  await agent.stop()
  expect([...(await responsesBy(third, 100)).keys()]).toEqual(['200 standby'])
  const { log } = await startAgent(third.addresses.upstream, main)
  await log.logged('connected')
  expect([...(await responsesBy(third, 100)).keys()]).toEqual(['200 main'])
})

const SECRET = ['--cluster.secret', 'a-secret-of-at-least-thirty-two-bytes']

test("weight override: an operator can set and clear a listener's weight through any node", async () => {
  const [first, second, third] = await threeNodes('', SECRET)
  await startAgent(first.addresses.upstream, await namedService('drained'))
  await startAgent(second.addresses.upstream, await namedService('other'))
  const { 'listener-id': id } = await first.log.entry('upstream connected', () => true)
  await second.log.logged('upstream connected')
  const params = { id: String(id) }
  await new ApiClient(third).get('setListenerShare', { params, body: { weight: 0 } })
  await knowsListener(third, first, 'weight=0')
  await knowsListener(third, second, 'weight=100')
  expect([...(await responsesBy(third, 50)).keys()]).toEqual(['200 other'])

  await new ApiClient(second).get('clearListenerShare', { params })
  await third.log.entry('listener changed', (fields) => fields['traits'] === 'gone')
  expect([...(await responsesBy(first, 50)).keys()]).toEqual(['200 drained'])
})

const CANARY = `proxy:
  routes:
    - endpoint: '*'
      match: { header: x-canary, value: 'yes' }
      labels: [version=canary]
`

test('routes: requests with the canary header go to the canary, and fall back once it disconnects', async () => {
  const nodes = await threeNodes(CANARY)
  const [first, second, third] = nodes
  await startAgent(second.addresses.upstream, await namedService('stable'))
  await knowsListener(third, second, 'weight=100')
  const labels = { flags: ['--labels', 'version=canary,region=eu'] }
  const canary = await startAgent(first.addresses.upstream, await namedService('canary'), labels)
  const traits = 'weight=100&label.version=canary'
  await Promise.all([second, third].map(async (node) => knowsListener(node, first, traits)))
  await knowsListener(first, second, 'weight=100')
  for (const node of nodes) {
    expect([...(await responsesBy(node, 50)).keys()]).toEqual(['200 stable'])
    const asking = await responsesBy(node, 50, { 'x-canary': 'yes' })
    expect([...asking.keys()]).toEqual(['200 canary'])
  }
  await canary.stop()
  const asking = await responsesBy(third, 50, { 'x-canary': 'yes' })
  expect([...asking.keys()]).toEqual(['200 stable'])
})
