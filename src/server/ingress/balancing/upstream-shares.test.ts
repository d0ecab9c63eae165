import { expect, test } from 'vitest'
import { DEFAULT_ANNOUNCEMENT } from '#core/protocol/agent-announcement.ts'
import { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { listenerKey } from '#core/routing-table/node.ts'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import type { LocalUpstream } from '../../base/upstreams/upstream.ts'
import { BalancingRules, type BalancingSettings } from './balancing-rules.ts'
import { computeUpstreamShares } from './upstream-shares.ts'

const SHOP = asRouteKey('shop')

/**
 * The affinity and the shares of this node's tunnels, which belong to the `local` listeners.
 * `told` are the traits of listeners, here and on the node n1.
 */
function shares(
  local: readonly string[],
  told: { readonly here?: Record<string, string>; readonly n1?: Record<string, string> } = {},
  rules: Partial<BalancingSettings> = {},
): readonly [string, readonly number[]] {
  const table = new ClusterTable('here', { random: () => 0, getInFlightCount: () => 0 })
  table.addNode('n1', 'n1:1', 0)
  for (const [nodeId, listeners] of Object.entries(told)) {
    for (const [name, traits] of Object.entries(listeners)) {
      const key = listenerKey({ routeKey: SHOP, listenerId: name.repeat(32) })
      table.upsertKey(nodeId, key, traits, 0)
    }
  }
  const members = local.map(
    (name) =>
      ({ agent: DEFAULT_ANNOUNCEMENT, listenerId: name.repeat(32) }) as unknown as LocalUpstream,
  )
  const { affinity, upstreams } = computeUpstreamShares(
    {
      registry: { getUpstreams: () => members },
      table,
      balancingRules: new BalancingRules({ affinity: [], routes: [], ...rules }),
    },
    SHOP,
  )
  return [affinity, upstreams.map(({ share }) => share)]
}

test("computeUpstreamShares: identical upstreams split their node's requests equally", () => {
  expect(shares(['a', 'b'])).toEqual(['none', [0.5, 0.5]])
  const all = { here: { a: 'weight=100&affinity=mcp' }, n1: { b: 'weight=100&affinity=mcp' } }
  expect(shares(['a'], all)).toEqual(['mcp', [1]])
})

test('computeUpstreamShares: weights and priorities apply across the cluster', () => {
  const all = { here: { a: 'weight=90', c: 'weight=0' }, n1: { b: 'weight=10' } }
  expect(shares(['a', 'c'], all)).toEqual(['none', [0.9, 0]])
  const standby = { here: { a: 'weight=100&priority=2' }, n1: { b: 'weight=100' } }
  expect(shares(['a'], standby)).toEqual(['none', [0]])
})

test('computeUpstreamShares: with header affinity, requests are spread over all nodes', () => {
  const all = { here: { a: 'weight=100' }, n1: { b: 'weight=100' } }
  const affinity = [{ endpoint: '*', mode: 'header:x-user' }]
  expect(shares(['a'], all, { affinity })).toEqual(['header:x-user', [0.5]])
})

test('computeUpstreamShares: a canary listener gets none of the requests that match no label route', () => {
  const all = { here: { a: 'weight=100&label.version=canary', b: 'weight=100' } }
  const match = { header: 'x-canary', value: '' }
  const routes = [{ endpoint: '*', match, labels: [['version', 'canary']] as const }]
  expect(shares(['a', 'b'], all, { routes })).toEqual(['none', [0, 1]])
})

test("computeUpstreamShares: a listener's traffic share is split between its two tunnels", () => {
  const all = { here: { a: 'weight=50', b: 'weight=50' } }
  expect(shares(['a', 'a', 'b'], all)).toEqual(['none', [0.25, 0.25, 0.5]])
})
