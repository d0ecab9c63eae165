import { expect, test } from 'vitest'
import { ApiClient } from '../../support/admin/api-client.ts'
import { metricOf, startCluster, startNodeProcess } from '../../support/piko/cluster.ts'
import { enrollAt, makeJoinKey, startEnrollingNode } from '../../support/piko/enrollment.ts'
import { eventually } from '../../support/runner/eventually.ts'
import { startServer } from '../../support/piko/piko.ts'
import { listenOn } from '../../support/piko/sdk.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'
import { runPiko } from '../../support/piko/run-piko.ts'

/** The list of agents, and the labels of endpoints, on real nodes. */

const SIGHTINGS = 'piko_records{kind="agent-sighting"}'

const urlOf = ({ port }: { readonly port: number }) => `http://127.0.0.1:${port}`

test("any node lists the whole cluster's agents with their RTT, and keeps them listed after they disconnect", async () => {
  const [first, second] = await startCluster(2)
  const api = new ApiClient(first)
  const vm = { name: 'vm1', tunnels: 1 }
  const listeners = [
    await listenOn('shop', { ...vm, url: urlOf(first.addresses.upstream), labels: { a: 'X' } }),
    await listenOn('wiki', { ...vm, url: urlOf(second.addresses.upstream), labels: { b: 'y' } }),
  ]
  const facts = {
    name: 'vm1',
    address: '127.0.0.1',
    platform: `${process.platform}-${process.arch}`,
    labels: { a: 'X', b: 'y' },
    endpoints: ['shop', 'wiki'],
  }
  const online = { state: 'online', tunnels: 2, nodes: ['n1', 'n2'], rtt_ms: expect.any(Number) }
  await eventually(async () => {
    expect(await api.get('listAgents')).toMatchObject({ agents: [{ ...facts, ...online }] })
    // An endpoint has the labels of its own listener.
    expect(await api.get('listEndpoints', { query: { q: 'a=x' } })).toMatchObject({
      endpoints: [{ id: 'shop', labels: ['a=X'] }],
    })
    // Endpoints travel by gossip, later than agents. A node remembers only those that it heard of.
    expect(await api.get('listEndpoints', { query: { q: 'b=y' } })).toMatchObject({
      endpoints: [{ id: 'wiki', labels: ['b=y'] }],
    })
  })
  const enrolled = { params: { name: 'vm1' }, query: { enrolled: 'true' } }
  expect(await api.call('getAgent', enrolled)).toMatchObject({ status: 404 })

  await Promise.all(listeners.map(async (listener) => listener.shutdown()))
  await eventually(async () => {
    const gone = { ...facts, state: 'gone', tunnels: 0, last_seen: expect.any(String) }
    expect(await api.get('getAgent', { params: { name: 'vm1' } })).toMatchObject(gone)
    expect(await api.get('listEndpoints', { query: { q: 'b=y', state: 'gone' } })).toMatchObject({
      endpoints: [{ id: 'wiki', labels: ['b=y'] }],
    })
  })
  const url = `--server.url=${urlOf(second.addresses.admin)}`
  const { stdout } = await runPiko(['device', 'list', url, '--output=table'])
  expect(stdout).toMatch(/^vm1 +- +gone +no .* a=X b=y +shop wiki$/m)
})

test('agents connected to workers are listed, and marked as gone when their node is killed', async () => {
  const node = await startServer()
  const join = `--cluster.join=127.0.0.1:${node.addresses.gossip.port}`
  const other = await startNodeProcess('other', [join, '--workers=2'])
  for (const name of ['a', 'b', 'c']) await listenOn(name, { url: urlOf(other.upstream), name })
  const counts = async () => (await new ApiClient(node).get('listAgents')).counts
  await eventually(async () => expect(await counts()).toMatchObject({ online: 3, gone: 0 }))
  await other.program.stop('SIGKILL')
  await eventually(async () => expect(await counts()).toMatchObject({ online: 0, gone: 3 }))
})

test('a disconnected enrolled agent stays listed across a node restart, until an operator clears its record', async () => {
  const flags = [`--state-dir=${makeStateDir()}`]
  const before = await startEnrollingNode('n1', flags)
  const joinKey = await makeJoinKey(before, { labels: { site: 'north' } })
  const listener = await listenOn('pump-1--ssh', {
    url: before.url,
    token: enrollAt(before.url, 'pump-1', joinKey),
    labels: { site: 'claimed', model: 'x2' },
  })
  await listener.shutdown()
  const pump = { params: { name: 'pump-1' } }
  const gone = await eventually(async () => {
    const agent = await before.api.get('getAgent', pump)
    expect(agent).toMatchObject({ state: 'gone', endpoints: ['pump-1--ssh'], address: '127.0.0.1' })
    return agent
  })
  expect(gone.labels).toEqual({ site: 'north', model: 'x2' })
  await before.stop()

  const after = await startEnrollingNode('n1', flags)
  expect(await after.api.get('getAgent', pump)).toEqual(gone)
  expect(await metricOf(after, SIGHTINGS)).toBe(1)
  await after.api.get('clearAgent', pump)
  expect(await after.api.get('listAgents')).toMatchObject({ total: 0 })
  await after.stop()
  expect(await metricOf(await startEnrollingNode('n1', flags), SIGHTINGS)).toBe(0)
})
