import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { FakeCalls } from '#test/support/fakes/fake-calls.ts'
import { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { endpointKey, FEATURES_KEY, PROXY_ADDRESS_KEY } from '#core/routing-table/node.ts'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import { seededRandom } from '#std/prng.ts'
import { EventBus } from '../../base/events/event-bus.ts'
import type { PikoEvent } from '../../base/events/event.ts'
import { NodeOrder } from '../../cluster/rpc/node-order.ts'
import { ClusterEvents } from './cluster-events.ts'
import { EventLog } from './event-log.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** Starts n1 or n2 of a two-node cluster. Neither node receives the other's events. */
async function startNode(nodeId: 'n1' | 'n2', clusterStartMs = 1_000) {
  const table = new ClusterTable(nodeId, { random: seededRandom(1), getInFlightCount: () => 0 })
  vi.setSystemTime(clusterStartMs)
  const bus = new EventBus(nodeId)
  const log = new EventLog(nodeId)
  bus.subscribe((event) => log.add(event))
  const events = new ClusterEvents({
    table,
    bus,
    log,
    calls: new FakeCalls().from(nodeId),
    nodeOrder: new NodeOrder({
      nodeId,
      nodes: () => ['n1', 'n2', 'n3'].flatMap((id) => table.node(id) ?? []),
      getStartMs: (id) => clusterStartMs + Number(id.slice(1)),
    }),
    isIsolated: () => false,
    hasUnsyncedPeer: () => false,
    hasAbsentPeer: () => false,
    settleMs: 0,
  })
  onTestFinished(() => events.stop())
  await events.start({ online: [], unshared: [] })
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
  return { table, events, log, ids, addPeer, setUpstreams }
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

test('ClusterEvents: a false event that arrives late is corrected, even after its correction', async () => {
  const [node, cutOff] = [await startNode('n1'), await startNode('n1')]
  node.setUpstreams('shop', 1)
  for (const count of [1, 0, 1]) cutOff.setUpstreams('shop', count)
  const [, offline, online] = cutOff.log.all().filter(({ subject }) => subject === 'shop')
  const streamed: PikoEvent[] = []
  node.log.subscribe((events) => streamed.push(...events))
  node.log.add({ ...online!, nodeId: 'n2' })
  node.log.addMissed([{ ...offline!, nodeId: 'n2' }])
  await vi.advanceTimersByTimeAsync(500)
  expect(streamed.map(({ type }) => type.slice(9))).toEqual(['online', 'offline', 'online'])
})

test('ClusterEvents: a sync of outdated or consistent events causes no new event', async () => {
  const { log, ids, setUpstreams } = await startNode('n1', 1_000_000)
  setUpstreams('shop', 1)
  const online = { ...log.all().at(-1)!, nodeId: 'n2' }
  const offline = { ...online, type: 'endpoint.offline' } as const
  log.addMissed([{ ...offline, id: 'before-start', timeMs: 0 }])
  log.addMissed([
    { ...offline, id: 'a' },
    { ...online, id: 'b' },
  ])
  await vi.advanceTimersByTimeAsync(10_000)
  expect(ids.shop).toHaveLength(1)
})

test('ClusterEvents: a change during the final save is left to the next process', async () => {
  const { events, ids, setUpstreams } = await startNode('n1')
  setUpstreams('shop', 1)
  events.stop()
  setUpstreams('shop', 0)
  await vi.advanceTimersByTimeAsync(10_000)
  expect(ids.shop).toHaveLength(1)
  expect(events.getSavedEvents()?.online).toMatchObject([{ name: 'shop' }])
})
