import { expect, test } from 'vitest'
import { DeletedTenants } from '../../base/tenants/deleted-tenants.ts'
import { FakeCalls } from '#test/support/fakes/fake-calls.ts'
import { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { UsageLedger, createMeterReporter } from './usage-ledger.ts'
import { UsageMeter } from './usage-meter.ts'
import { UsageStore } from './usage-store.ts'
import { UsageView } from './usage-view.ts'

/** Nodes whose calls arrive at once, and travel as JSON. */
class FakeCluster {
  private readonly nodes = new Map<string, ClusterTable>()
  private readonly calls = new FakeCalls()

  start(nodeId: string, store = new UsageStore({ directory: '', logger: new RecordingLogger() })) {
    const table = new ClusterTable(nodeId, { random: Math.random, getInFlightCount: () => 0 })
    for (const [id, other] of this.nodes) {
      table.addNode(id, '', 0)
      other.addNode(nodeId, '', 0)
    }
    this.nodes.set(nodeId, table)
    const calls = this.calls.from(nodeId)
    const meter = new UsageMeter()
    const logger = new RecordingLogger()
    const ledger = new UsageLedger({
      nodeId,
      table,
      store,
      calls,
      logger,
      deletedTenants: new DeletedTenants(),
      getGcWatermarkMs: Date.now,
    })
    this.calls.handle(
      nodeId,
      createMeterReporter({ nodeId, calls }, meter).handler,
      ...ledger.handlers,
    )
    return {
      store,
      logger,
      request: (endpointId: string) =>
        meter.finished(
          { request: { endpointId }, attempts: 1 },
          { requestBytes: 3, responseBytes: 4, durationMs: 0 },
        ),
      read: async (search = {}) =>
        new UsageView(table, calls, new DeletedTenants()).read({
          fromMs: undefined,
          toMs: undefined,
          tenant: undefined,
          endpoint: undefined,
          limit: 10,
          ...search,
        }),
      leave: async () => {
        await ledger.close()
        this.nodes.delete(nodeId)
        for (const other of this.nodes.values()) other.markLeft(nodeId, 0)
      },
      copy: async (nowMs = 0) => ledger.replicator.tick(nowMs, Date.now()),
      restore: async () => ledger.replicator.restore(Date.now()),
      /** It is killed, and the others have forgotten it. */
      kill: () => {
        this.nodes.delete(nodeId)
        for (const other of this.nodes.values()) other.markLeft(nodeId, 0)
      },
      beginToLeave: async () => ledger.close(),
    }
  }
}

const used = (requests: number) => ({
  requests,
  received_bytes: 3 * requests,
  sent_bytes: 4 * requests,
  connection_seconds: 0,
  tunnel_seconds: 0,
})

test('UsageView: sums the counts of all nodes', async () => {
  const cluster = new FakeCluster()
  const [n1, n2] = [cluster.start('n1'), cluster.start('n2')]
  n1.request('shop')
  n2.request('shop')
  n2.request('wiki')
  const shop = { tenant_id: '', endpoint_id: 'shop', ...used(2) }
  expect(await n1.read()).toMatchObject({
    total: used(3),
    tenants: [{ tenant_id: '', ...used(3) }],
    endpoints: [shop, { tenant_id: '', endpoint_id: 'wiki', ...used(1) }],
    missing_nodes: [],
  })
  expect(await n2.read({ limit: 1 })).toMatchObject({ total: used(3), endpoints: [shop] })
  expect(await n2.read({ endpoint: 'shop' })).toMatchObject({ total: used(2), endpoints: [shop] })
  expect(await n2.read({ tenant: 'acme' })).toMatchObject({ total: used(0), tenants: [] })
  expect(await n2.read({ toMs: Date.now() - 3_600_000 })).toMatchObject({ total: used(0) })
})

test('UsageView: a node that shuts down hands its usage buckets to a peer, and the usage is not counted twice after the node restarts', async () => {
  const cluster = new FakeCluster()
  const [n1, n2, n3] = [cluster.start('n1'), cluster.start('n2'), cluster.start('n3')]
  for (const node of [n1, n2, n3]) node.request('shop')
  await n1.leave()
  expect(await n3.read()).toMatchObject({ total: used(3) })
  await n2.leave()
  expect(await n3.read()).toMatchObject({ total: used(3) })
  const again = cluster.start('n1', n1.store)
  again.request('shop')
  expect(await n3.read()).toMatchObject({ total: used(4) })
  expect(await again.read()).toMatchObject({ total: used(4) })
})

test('UsageLedger: a peer that is itself shutting down rejects a usage handover, and the next peer accepts it', async () => {
  const cluster = new FakeCluster()
  const [n1, n2, n3] = [cluster.start('n1'), cluster.start('n2'), cluster.start('n3')]
  n1.request('shop')
  await n2.beginToLeave()
  await n1.leave()
  await n2.leave()
  expect(await n3.read()).toMatchObject({ total: used(1) })
  expect(n1.logger.entries).toEqual([])
})

/** Three nodes that have each counted a request, and have made their copies. */
async function copiedCluster() {
  const cluster = new FakeCluster()
  const [n1, n2, n3] = [cluster.start('n1'), cluster.start('n2'), cluster.start('n3')]
  for (const node of [n1, n2, n3]) node.request('shop')
  for (const node of [n1, n2, n3]) await node.copy()
  return { cluster, n1, n2, n3 }
}

test('UsageReplicator: every usage bucket keeps two replicas, even after a node is killed', async () => {
  const { n1, n2, n3 } = await copiedCluster()
  const counts = [n1, n2, n3].map(({ store }) => store.entries(0, Date.now() + 1).length)
  expect(counts).toEqual([2, 2, 2])
  n1.kill()
  await n3.copy()
  n2.kill()
  expect(await n3.read()).toMatchObject({ total: used(3) })
})

test('UsageReplicator: a starting node fetches under-replicated usage buckets', async () => {
  const { cluster, n1, n2, n3 } = await copiedCluster()
  n1.kill()
  const next = cluster.start('n4')
  await next.restore()
  n2.kill()
  expect(await next.read()).toMatchObject({ total: used(3) })
  expect(await n3.read()).toMatchObject({ total: used(3) })
})

test('UsageView: a killed node leaves a gap in the usage data, but a graceful shutdown does not', async () => {
  const { n1, n2, n3 } = await copiedCluster()
  expect(await n3.read()).toMatchObject({ gaps: [] })
  n1.request('shop')
  n1.kill()
  await n2.leave()
  const gaps = [{ node_id: 'n1' }]
  expect(await n3.read()).toMatchObject({ total: used(3), gaps, missing_nodes: [] })
  expect(await n3.read({ toMs: Date.now() - 3_600_000 })).toMatchObject({ gaps: [] })
})

test('UsageView: a usage bucket that has lost both replicas is reported as a gap until a replica is back', async () => {
  const { cluster, n1, n2, n3 } = await copiedCluster()
  await n1.beginToLeave()
  n1.kill()
  n2.kill()
  const gaps = [{ node_id: 'n1' }, { node_id: 'n2' }]
  const read = async (node: typeof n1) => {
    const usage = await node.read()
    return { ...usage, gaps: usage.gaps.toSorted((a, b) => a.node_id.localeCompare(b.node_id)) }
  }
  expect(await read(n3)).toMatchObject({ total: used(2), gaps })
  await n3.copy()
  const next = cluster.start('n4')
  await next.restore()
  await n3.leave()
  expect(await read(next)).toMatchObject({ total: used(2), gaps })
  cluster.start('n1', n1.store)
  expect(await read(next)).toMatchObject({ total: used(3), gaps: [{ node_id: 'n2' }] })
})
