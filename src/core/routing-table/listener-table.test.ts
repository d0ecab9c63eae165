import { expect, test } from 'vitest'
import { ClusterTable } from './cluster-table.ts'
import { endpointKey, listenerKey } from './node.ts'
import { asRouteKey } from './route-key.ts'

const SHOP = asRouteKey('shop')
const A = 'a'.repeat(32)
const B = 'b'.repeat(32)

/** Creates the table of node `me`, with peers `n1` and `n2`. */
function world() {
  const table = new ClusterTable('me', { random: () => 0, getInFlightCount: () => 0 })
  for (const id of ['n1', 'n2']) table.addNode(id, `${id}:1`, 0)
  const tell = (node: string, listenerId: string, traits: string): void =>
    table.upsertKey(node, listenerKey({ routeKey: SHOP, listenerId }), traits, 0)
  const count = (node: string, upstreams: number): void =>
    table.upsertKey(node, endpointKey(SHOP), String(upstreams), 0)
  /** Each listener with its nodes. */
  const targets = () =>
    table.listeners.get(SHOP)?.targets.map(({ id, nodes }) => [id, nodes.map((node) => node.id)])
  return { table, tell, count, targets }
}

test('ListenerTable: has no entry for an endpoint if nodes advertise only its upstream count', () => {
  const { table, count } = world()
  count('n1', 2)
  expect(table.listeners.get(SHOP)).toBe(undefined)
})

test('ListenerTable: lists every reachable node that a listener is connected to', () => {
  const { table, tell, targets } = world()
  tell('n2', B, 'weight=100')
  tell('n1', B, 'weight=100')
  tell('n1', A, 'weight=100')
  tell('me', A, 'weight=100')
  expect(targets()).toEqual([
    [A, ['n1', 'me']],
    [B, ['n2', 'n1']],
  ])
  table.markUnreachable('n1', 0)
  expect(targets()).toEqual([
    [A, ['me']],
    [B, ['n2']],
  ])
  table.markLeft('n2', 0)
  expect(targets()).toEqual([[A, ['me']]])
})

test('ListenerTable: treats a node that does not advertise individual listeners as one target', () => {
  const { table, tell, count } = world()
  tell('n1', A, 'weight=100')
  count('n1', 1)
  count('n2', 3)
  const listeners = table.listeners.get(SHOP)
  expect(listeners?.targets.map(({ id, weight }) => [id, weight])).toEqual([
    [A, 100],
    ['', 300],
  ])
  expect(listeners?.isUniform).toBe(true)
  tell('n1', A, 'weight=10')
  expect(table.listeners.get(SHOP)?.isUniform).toBe(false)
})

test("ListenerTable: keeps a disconnected endpoint's affinity mode until its upstreams reconnect without affinity", () => {
  const { table, tell, count } = world()
  tell('n1', A, 'weight=100&affinity=mcp')
  count('n1', 1)
  expect(table.listeners.get(SHOP)?.affinity).toBe('mcp')
  table.deleteKey('n1', endpointKey(SHOP), 0)
  table.deleteKey('n1', listenerKey({ routeKey: SHOP, listenerId: A }), 0)
  expect(table.listeners.get(SHOP)).toMatchObject({ affinity: 'mcp', targets: [] })
  // The upstreams have reconnected, and none of them requests session affinity.
  count('n2', 1)
  expect(table.listeners.get(SHOP)).toBe(undefined)
})

test('ListenerTable: uses the affinity mode of the lowest listener ID when listeners disagree', () => {
  const { table, tell } = world()
  tell('n1', B, 'weight=100&affinity=mcp')
  tell('n2', A, 'weight=100&affinity=client')
  expect(table.listeners.get(SHOP)?.affinity).toBe('client')
})
