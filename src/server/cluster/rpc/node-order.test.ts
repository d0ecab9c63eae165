import { expect, test } from 'vitest'
import { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { FEATURES_KEY, DRAINING_KEY } from '#core/routing-table/node.ts'
import { NodeOrder } from './node-order.ts'

/** Creates the order as seen by `n2`, among nodes that started one after another. */
function cluster() {
  const table = new ClusterTable('n2', { random: Math.random, getInFlightCount: () => 0 })
  for (const id of ['n4', 'n3', 'n1']) table.addNode(id, `${id}:1`, 0)
  for (const { id } of table.nodes()) table.upsertKey(id, FEATURES_KEY, 'later-tenant-cutoffs', 0)
  const order = new NodeOrder({
    nodeId: 'n2',
    nodes: () => table.nodes(),
    getStartMs: (id) => Number(id.slice(1)) * 1_000,
  })
  return { table, order, ids: () => order.peers() }
}

test('NodeOrder: ranks the oldest node first', () => {
  const { order, ids, table } = cluster()
  expect([order.rank, ids()]).toEqual([1, ['n1', 'n3', 'n4']])
  table.markUnreachable('n1', 0)
  expect([order.rank, ids()]).toEqual([0, ['n3', 'n4']])
})

test('NodeOrder: ranks a stopping node last and excludes nodes that have not announced themselves', () => {
  const { order, ids, table } = cluster()
  table.upsertKey('n1', DRAINING_KEY, 'true', 0)
  expect([order.rank, ids()]).toEqual([0, ['n3', 'n4', 'n1']])
  table.upsertKey('n2', DRAINING_KEY, 'true', 0)
  expect(order.rank).toBe(3)
  table.upsertKey('n3', FEATURES_KEY, 'avoid-node', 0)
  expect([order.rank, ids()]).toEqual([2, ['n4', 'n1']])
})
