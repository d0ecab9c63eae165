import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { FakeCalls } from '#test/support/fakes/fake-calls.ts'
import { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { endpointKey, FEATURES_KEY, PROXY_ADDRESS_KEY } from '#core/routing-table/node.ts'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import { seededRandom } from '#std/prng.ts'
import { EventBus } from '../../base/events/event-bus.ts'
import { NodeOrder } from '../../cluster/rpc/node-order.ts'
import { ClusterEvents } from './cluster-events.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** Starts n1 or n2 of a two-node cluster. Neither node receives the other's events. */
async function startNode(nodeId: 'n1' | 'n2', clusterStartMs = 1_000) {
  const table = new ClusterTable(nodeId, { random: seededRandom(1), getInFlightCount: () => 0 })
  vi.setSystemTime(clusterStartMs)
  const bus = new EventBus(nodeId)
  const events = new ClusterEvents({
    table,
    bus,
    calls: new FakeCalls().from(nodeId),
    nodeOrder: new NodeOrder({
      nodeId,
      nodes: () => ['n1', 'n2', 'n3'].flatMap((id) => table.node(id) ?? []),
      getStartMs: (id) => clusterStartMs + Number(id.slice(1)),
    }),
    isIsolated: () => false,
    hasUnsyncedPeer: () => false,
    settleMs: 0,
  })
  onTestFinished(() => events.close())
  await events.start([])
  const addPeer = (id: string) => {
    table.addNode(id, `${id}:8003`, 0)
    table.upsertKey(id, FEATURES_KEY, 'later-tenant-cutoffs', 0)
    table.upsertKey(id, PROXY_ADDRESS_KEY, `${id}:8000`, 0)
  }
  addPeer(nodeId === 'n1' ? 'n2' : 'n1')
  const ids = { shop: [] as string[], n3: [] as string[] }
  bus.subscribe(({ subject, id }) => {
    if (subject === 'shop' || subject === 'n3') ids[subject].push(id)
  })
  const setUpstreams = (endpoint: string, count: number) =>
    table.upsertKey('n2', endpointKey(asRouteKey(endpoint)), String(count), 0)
  return { table, events, ids, addPeer, setUpstreams }
}

test('ClusterEvents: a node that takes over repeats the first event of a subject with the same ID', async () => {
  const [oldest, successor] = [await startNode('n1'), await startNode('n2')]
  for (const node of [oldest, successor]) {
    node.setUpstreams('shop', 1)
    node.addPeer('n3')
  }
  expect(successor.ids).toEqual({ shop: [], n3: [] })
  successor.table.markUnreachable('n1', 0)
  await vi.advanceTimersByTimeAsync(500)
  expect(oldest.ids).toEqual({ shop: [expect.any(String)], n3: [expect.any(String)] })
  expect(successor.ids).toEqual(oldest.ids)
})

test('ClusterEvents: IDs are not reused after the whole cluster restarts', async () => {
  const runs = [await startNode('n1', 1_000), await startNode('n1', 2_000)]
  for (const node of runs) {
    node.setUpstreams('shop', 1)
    node.addPeer('n3')
  }
  expect(new Set(runs.flatMap(({ ids }) => ids.shop.concat(ids.n3))).size).toBe(4)
})

test(
  'ClusterEvents: IDs are not reused when an evicted node returns',
  { tags: 'slow' },
  async () => {
    const { table, events, ids, addPeer } = await startNode('n1')
    addPeer('n3')
    for (let round = 0; round < 2; round++) {
      table.markUnreachable('n3', 0)
      events.nodeRemoved('n3')
      table.markReachable('n3')
    }
    expect(new Set(ids.n3).size).toBe(5)
  },
)

test('ClusterEvents: IDs are not reused when an evicted endpoint returns', async () => {
  const { ids, setUpstreams } = await startNode('n1')
  for (const name of ['shop', ...Array.from({ length: 20_000 }, (_, i) => `e${i}`), 'shop']) {
    setUpstreams(name, 1)
    setUpstreams(name, 0)
  }
  expect(new Set(ids.shop).size).toBe(4)
})
