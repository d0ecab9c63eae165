import { expect, test } from 'vitest'
import { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { FEATURES_KEY } from '#core/routing-table/node.ts'
import { checkPeersSupport } from './api-error.ts'

test('checkPeersSupport: names a reachable peer that lacks the feature', () => {
  const table = new ClusterTable('n1', { random: Math.random, getInFlightCount: () => 0 })
  table.addNode('n2', '192.0.2.2:8003', 0)
  table.upsertKey('n2', FEATURES_KEY, 'votes', 0)
  expect(checkPeersSupport(table, 'votes', 'voting')).toBeUndefined()
  expect(checkPeersSupport(table, 'signals', 'signals')).toMatchObject({
    code: 'node-too-old',
    message: expect.stringContaining('node n2 runs a version that does not support signals'),
  })
  table.markUnreachable('n2', 0)
  expect(checkPeersSupport(table, 'signals', 'signals')).toBeUndefined()
})
