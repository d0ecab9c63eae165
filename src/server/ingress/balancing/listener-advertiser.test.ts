import { expect, test } from 'vitest'
import { parseAffinityMode } from '#core/protocol/affinity-mode.ts'
import { DEFAULT_ANNOUNCEMENT } from '#core/protocol/agent-announcement.ts'
import { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { listenerKey } from '#core/routing-table/node.ts'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import { EndpointRegistry } from '../../base/upstreams/registry.ts'
import type { LocalUpstream } from '../../base/upstreams/upstream.ts'
import { BalancingRules } from './balancing-rules.ts'
import { ListenerAdvertiser } from './listener-advertiser.ts'

const SHOP = asRouteKey('shop')

function tunnel(listenerId: string, affinity = 'none', weight = 100): LocalUpstream {
  return {
    canOpenStream: true,
    streamCount: 0,
    open: () => undefined,
    remoteAddress: '192.0.2.1:50000',
    announcement: {
      ...DEFAULT_ANNOUNCEMENT,
      affinity: parseAffinityMode(affinity) ?? expect.fail(affinity),
      weight,
    },
    listenerId,
    watchClose: () => () => {},
  }
}

/** The node `me`, wired as in process-components.ts. `told` lists the advertised listeners. */
function world() {
  const registry = new EndpointRegistry()
  const table = new ClusterTable('me', { random: () => 0, getInFlightCount: () => 0 })
  table.addNode('n1', 'n1:1', 0)
  const told = new Map<string, string>()
  const notices = new ListenerAdvertiser({
    registry,
    balancingRules: new BalancingRules({ affinity: [], routes: [] }),
    table,
    membership: {
      advertise: (key, value) => {
        told.set(key, value)
        table.upsertKey('me', key, value, 0)
      },
      withdraw: (key) => {
        told.delete(key)
        table.deleteKey('me', key, 0)
      },
    },
  })
  registry.watch((routeKey) => notices.update(routeKey))
  table.listeners.watch((routeKey) => notices.update(routeKey))
  return { registry, table, told, notices }
}

const A = 'a'.repeat(32)
const B = 'b'.repeat(32)
const KEY_A = listenerKey({ routeKey: SHOP, listenerId: A })
const KEY_B = listenerKey({ routeKey: SHOP, listenerId: B })

test('ListenerAdvertiser: listeners with default settings are not advertised individually', () => {
  const { registry, told } = world()
  registry.add(SHOP, tunnel(A))
  registry.add(SHOP, tunnel(B))
  expect(told).toEqual(new Map())
})

test("ListenerAdvertiser: advertises all of an endpoint's listeners when a local listener requests session affinity", () => {
  const { registry, told } = world()
  registry.add(SHOP, tunnel(A))
  const remove = registry.add(SHOP, tunnel(B, 'mcp'))
  expect(told).toEqual(
    new Map([
      [KEY_A, 'weight=100'],
      [KEY_B, 'weight=100&affinity=mcp'],
    ]),
  )
  remove()
  expect(told).toEqual(new Map())
})

test("ListenerAdvertiser: advertises all of an endpoint's listeners when any of them has a custom weight", () => {
  const { registry, told } = world()
  registry.add(SHOP, tunnel(A))
  registry.add(SHOP, tunnel(B, 'none', 0))
  expect([...told]).toEqual([
    [KEY_A, 'weight=100'],
    [KEY_B, 'weight=0'],
  ])
})

test("ListenerAdvertiser: an operator's override takes precedence over the listener's settings", () => {
  const { registry, told, notices } = world()
  notices.setOverride(B, { weight: 10 })
  registry.add(SHOP, tunnel(A))
  registry.add(SHOP, tunnel(B, 'none', 50))
  expect(told.get(KEY_B)).toBe('weight=10')
  notices.setOverride(B, { priority: 2 })
  expect(told.get(KEY_B)).toBe('weight=50&priority=2')
  notices.setOverride(B, undefined)
  expect(told.get(KEY_B)).toBe('weight=50')
})

test("ListenerAdvertiser: advertises all of an endpoint's listeners when a remote listener requests session affinity", () => {
  const { registry, told, table } = world()
  registry.add(SHOP, tunnel(A))
  table.upsertKey('n1', KEY_B, 'weight=100&affinity=mcp', 0)
  expect([...told.keys()]).toEqual([KEY_A])
  table.deleteKey('n1', KEY_B, 0)
  expect(told).toEqual(new Map())
})

test('ListenerAdvertiser: a new operator rule takes effect immediately', () => {
  const { registry, told, notices } = world()
  registry.add(SHOP, tunnel(A))
  notices.configure({ affinity: [{ endpoint: 'shop', mode: 'client' }], routes: [] })
  expect([...told.keys()]).toEqual([KEY_A])
  notices.configure({ affinity: [], routes: [] })
  expect(told).toEqual(new Map())
})
