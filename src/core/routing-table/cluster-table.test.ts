import fc from 'fast-check'
import { expect, test } from 'vitest'
import { seededRandom } from '#std/prng.ts'
import { ClusterTable } from './cluster-table.ts'
import { endpointKey, FEATURES_KEY, EXTRA_FEATURES_KEY, RELAY_VERSION_KEY, tlsKey } from './node.ts'
import { asRouteKey } from './route-key.ts'

function newTable(getInFlightCount: (nodeId: string) => number = () => 0): ClusterTable {
  return new ClusterTable('me', { random: seededRandom(1), getInFlightCount })
}

function serve(table: ClusterTable, id: string, endpoint: string, count = 1): void {
  if (table.node(id) === undefined) table.addNode(id, `${id}:1`, 0)
  table.upsertKey(id, endpointKey(asRouteKey(endpoint)), String(count), 0)
}

function chosenShare(table: ClusterTable, endpoint: string, id: string): number {
  const picks = Array.from({ length: 4_000 }, () => table.chooseNode(asRouteKey(endpoint), 0)?.id)
  return picks.filter((pick) => pick === id).length / picks.length
}

test('ClusterTable: selects a peer that serves the endpoint, never the local node', () => {
  const table = newTable()
  table.upsertKey('me', endpointKey(asRouteKey('shop')), '3', 0)
  expect(table.chooseNode(asRouteKey('shop'), 0)).toBeUndefined()
  serve(table, 'n2', 'shop')
  expect(table.chooseNode(asRouteKey('shop'), 0)?.id).toBe('n2')
  expect(table.chooseNode(asRouteKey('other'), 0)).toBeUndefined()
  expect(table.localNode.endpoints.get(asRouteKey('shop'))).toBe(3)
})

test('ClusterTable: counts an endpoint once, as long as one of its nodes is reachable', () => {
  const table = newTable()
  table.upsertKey('me', endpointKey(asRouteKey('shop')), '3', 0)
  serve(table, 'n2', 'shop')
  serve(table, 'n2', 'wiki')
  expect(table.endpointCount).toBe(2)
  table.markUnreachable('n2', 0)
  expect(table.endpointCount).toBe(1)
  table.markReachable('n2')
  expect(table.endpointCount).toBe(2)
  table.markLeft('n2', 0)
  expect(table.endpointCount).toBe(1)
})

test('ClusterTable: selects nodes in proportion to their upstream count', () => {
  const table = newTable()
  serve(table, 'n2', 'shop', 9)
  serve(table, 'n3', 'shop', 1)
  serve(table, 'n4', 'shop', 1)
  expect(chosenShare(table, 'shop', 'n2')).toBeGreaterThan(0.75)
})

test('ClusterTable: avoids a node with many in-flight requests', () => {
  let busy = 5
  const table = newTable((id) => (id === 'n2' ? busy : 0))
  serve(table, 'n2', 'shop')
  serve(table, 'n3', 'shop')
  expect(chosenShare(table, 'shop', 'n2')).toBe(0)
  busy = 0
  expect(chosenShare(table, 'shop', 'n2')).toBeGreaterThan(0.3)
})

test('ClusterTable: skips nodes that were already tried, are unreachable or have left, and uses ejected nodes as a last resort', () => {
  const table = newTable()
  serve(table, 'n2', 'shop')
  expect(table.chooseNode(asRouteKey('shop'), 0, { triedNodes: new Set(['n2']) })).toBeUndefined()
  table.markUnreachable('n2', 0)
  expect(table.chooseNode(asRouteKey('shop'), 0)).toBeUndefined()
  table.markReachable('n2')
  table.ejections.recordFailure('n2', 0)
  serve(table, 'n3', 'shop')
  expect(chosenShare(table, 'shop', 'n2')).toBe(0)
  expect(table.chooseNode(asRouteKey('shop'), 999, { triedNodes: new Set(['n3']) })?.id).toBe('n2')
  table.markUnreachable('n3', 0)
  expect(table.chooseNode(asRouteKey('shop'), 999)?.id).toBe('n2')
  table.markLeft('n2', 0)
  table.markReachable('n2')
  expect(table.chooseNode(asRouteKey('shop'), 2_000)).toBeUndefined()
})

test('ClusterTable: recordServiceFailure ejects a node only for the endpoint that failed', () => {
  const table = newTable()
  for (const id of ['n2', 'n3']) for (const endpoint of ['shop', 'wiki']) serve(table, id, endpoint)
  table.recordServiceFailure('n2', asRouteKey('shop'), 0)
  expect(chosenShare(table, 'shop', 'n2')).toBe(0)
  expect(chosenShare(table, 'wiki', 'n2')).toBeGreaterThan(0.3)
  const triedNodes = new Set(['n3'])
  expect(table.chooseNode(asRouteKey('shop'), 0, { triedNodes })?.id).toBe('n2')
  expect(table.chooseNode(asRouteKey('shop'), 0, { triedNodes, healthyOnly: true })).toBeUndefined()
  expect(table.chooseNode(asRouteKey('shop'), 1_000, { triedNodes, healthyOnly: true })?.id).toBe(
    'n2',
  )
})

test('ClusterTable: an endpoint counts as recently disconnected for two seconds after losing its last upstream', () => {
  const table = newTable()
  serve(table, 'n2', 'shop')
  serve(table, 'n3', 'shop')
  table.deleteKey('n3', endpointKey(asRouteKey('shop')), 100)
  expect(table.disappearedRecently(asRouteKey('shop'), 100)).toBe(false)
  table.markUnreachable('n2', 200)
  expect(table.disappearedRecently(asRouteKey('shop'), 2_200)).toBe(true)
  expect(table.disappearedRecently(asRouteKey('shop'), 2_201)).toBe(false)
  expect(table.disappearedRecently(asRouteKey('never'), 200)).toBe(false)
  serve(table, 'n4', 'shop')
  expect(table.disappearedRecently(asRouteKey('shop'), 300)).toBe(false)
})

test('ClusterTable: marks the endpoints of a departed node as recently disappeared', () => {
  const table = newTable()
  serve(table, 'n2', 'shop')
  table.markLeft('n2', 100)
  expect(table.disappearedRecently(asRouteKey('shop'), 200)).toBe(true)
  expect(table.node('n2')?.endpoints.size).toBe(0)
})

test('ClusterTable: marks an endpoint as TLS passthrough while at least one node advertises TLS passthrough for it', () => {
  const table = newTable()
  const shop = asRouteKey('shop')
  for (const id of ['n2', 'n3', 'n4']) {
    table.addNode(id, `${id}:1`, 0)
    table.upsertKey(id, tlsKey(shop), 'true', 0)
  }
  expect([table.tlsEndpoints.has(shop), table.tlsEndpoints.size]).toEqual([true, 1])
  table.deleteKey('n2', tlsKey(shop), 0)
  table.markLeft('n3', 0)
  expect(table.tlsEndpoints.has(shop)).toBe(true)
  table.markLeft('n4', 0)
  expect([table.tlsEndpoints.has(shop), table.tlsEndpoints.size]).toEqual([false, 0])
})

test('ClusterTable: parses addresses from gossip keys and ignores unknown keys and malformed counts', () => {
  const table = newTable()
  table.addNode('n2', '10.0.0.2:1', 0)
  table.upsertKey('n2', 'proxy_addr', '10.0.0.2:8000', 0)
  table.upsertKey('n2', 'admin_addr', '10.0.0.2:8002', 0)
  table.upsertKey('n2', 'colour', 'blue', 0)
  for (const value of ['-1', '0', 'x', '1e9', '']) {
    table.upsertKey('n2', endpointKey(asRouteKey('shop')), value, 0)
  }
  expect(table.node('n2')).toMatchObject({
    gossipAddress: '10.0.0.2:1',
    proxyAddress: '10.0.0.2:8000',
    adminAddress: '10.0.0.2:8002',
  })
  expect(table.node('n2')?.endpoints.size).toBe(0)
})

test('ClusterTable: resets the state of a node that rejoins', () => {
  const table = newTable()
  table.addNode('n2', 'n2:1', 0)
  expect(table.node('n2')).toMatchObject({ relayVersion: 1, features: new Set() })
  table.upsertKey('n2', RELAY_VERSION_KEY, '2', 0)
  table.upsertKey('n2', FEATURES_KEY, 'avoid-node flies', 0)
  const announced = { relayVersion: 2, features: new Set(['avoid-node', 'flies']) }
  expect(table.node('n2')).toMatchObject(announced)
  // The node restarts with an older release under the same ID.
  table.addNode('n2', 'n2:1', 0)
  expect(table.node('n2')).toMatchObject({ relayVersion: 1, features: new Set() })
})

test("ClusterTable: merges a node's features from both gossip keys", () => {
  const table = newTable()
  table.addNode('n2', 'n2:1', 0)
  table.upsertKey('n2', EXTRA_FEATURES_KEY, 'swims', 0)
  table.upsertKey('n2', FEATURES_KEY, 'avoid-node', 0)
  table.upsertKey('n2', EXTRA_FEATURES_KEY, 'flies', 0)
  expect(table.node('n2')?.features).toEqual(new Set(['avoid-node', 'flies']))
})

test.each(['', ' ', 'Avoid', 'a  b', 'a b ', 'a,b', '"a"', `a ${'x'.repeat(33)}`])(
  'ClusterTable: treats a malformed feature list as empty: %j',
  (value) => {
    const table = newTable()
    table.addNode('n2', 'n2:1', 0)
    table.upsertKey('n2', FEATURES_KEY, value, 0)
    expect(table.node('n2')?.features.size).toBe(0)
  },
)

test.each(['', '0', '-1', '1.5', '100', 'two'])(
  'ClusterTable: treats a malformed relay version as version 1: %j',
  (value) => {
    const table = newTable()
    table.addNode('n2', 'n2:1', 0)
    table.upsertKey('n2', RELAY_VERSION_KEY, value, 0)
    expect(table.node('n2')?.relayVersion).toBe(1)
  },
)

test('ClusterTable: supports endpoint IDs that are also Object property names', () => {
  const table = newTable()
  serve(table, 'n2', '__proto__')
  serve(table, 'n2', 'constructor')
  expect(table.chooseNode(asRouteKey('__proto__'), 0)?.id).toBe('n2')
  expect(table.chooseNode(asRouteKey('toString'), 0)).toBeUndefined()
})

const step = fc.record({
  what: fc.constantFrom('joined', 'reachable', 'unreachable', 'left', 'expired', 'set', 'delete'),
  id: fc.constantFrom('me', 'n2', 'n3', 'n4'),
  endpoint: fc.constantFrom('a', 'b', 'c'),
  count: fc.nat({ max: 3 }),
})

test('ClusterTable: routing candidates stay consistent with node state after any sequence of events', () => {
  fc.assert(
    fc.property(fc.array(step, { maxLength: 80 }), (steps) => {
      const table = newTable()
      for (const [nowMs, { what, id, endpoint, count }] of steps.entries()) {
        if (what === 'joined') table.addNode(id, 'x:1', nowMs)
        else if (what === 'reachable') table.markReachable(id)
        else if (what === 'set')
          table.upsertKey(id, endpointKey(asRouteKey(endpoint)), String(count), nowMs)
        else if (what === 'delete') table.deleteKey(id, endpointKey(asRouteKey(endpoint)), nowMs)
        else if (what === 'unreachable') table.markUnreachable(id, nowMs)
        else if (what === 'left') table.markLeft(id, nowMs)
        else table.removeNode(id, nowMs)
        for (const name of ['a', 'b', 'c']) {
          const expected = [...table.nodes()]
            .filter((node) => node.id !== 'me' && node.status === 'reachable')
            .filter((node) => node.endpoints.has(asRouteKey(name)))
            .map((node) => node.id)
          const candidates = table.getCandidates(asRouteKey(name)).map((node) => node.id)
          expect(candidates.sort()).toEqual(expected.sort())
        }
      }
    }),
  )
})

test('ClusterTable: maps a hostname label to an endpoint by exact match, then lowercase, then a unique case-insensitive match', () => {
  const table = newTable()
  for (const id of ['Shop', 'shop', 'Wiki', 'LAB', 'Lab']) serve(table, 'n2', id)
  const found = ['Shop', 'SHOP', 'wiki', 'WIKI', 'lab', 'Lab', 'None'].map((label) =>
    table.resolveHostLabel('', label, 0),
  )
  expect(found).toEqual(['Shop', 'shop', 'Wiki', 'Wiki', undefined, 'Lab', 'none'])
})

test('ClusterTable: case-insensitive endpoint lookup only matches under the same route key prefix', () => {
  const table = newTable()
  for (const id of ['t/Shop', 'T/Shop', 'Shop']) serve(table, 'n2', id)
  expect(table.resolveHostLabel('t/', 'shop', 0)).toBe('Shop')
  expect(table.findCaseVariants('t/', 'SHOP')).toEqual(['Shop'])
})

test('ClusterTable: case-insensitive lookup still finds an endpoint that recently went offline', () => {
  const table = newTable()
  serve(table, 'n2', 'Shop')
  table.deleteKey('n2', endpointKey(asRouteKey('Shop')), 1_000)
  expect(table.resolveHostLabel('', 'shop', 2_000)).toBe('Shop')
  expect(table.resolveHostLabel('', 'shop', 9_000)).toBe('shop')
  // The next endpoint to disappear evicts the old one, which resolves again once it is served.
  serve(table, 'n2', 'other')
  table.deleteKey('n2', endpointKey(asRouteKey('other')), 9_000)
  serve(table, 'n2', 'Shop')
  expect(table.resolveHostLabel('', 'shop', 9_000)).toBe('Shop')
})

test('ClusterTable: notifies watchers when endpoints and nodes are added or removed', () => {
  const table = newTable()
  const heard: string[] = []
  table.watch({
    nodeChanged: ({ id, status }) => heard.push(`${id} ${status}`),
    nodeRemoved: (id) => heard.push(`${id} forgotten`),
    endpointChanged: (routeKey, isServed) => heard.push(`${routeKey} ${isServed}`),
  })
  /** Returns the watcher notifications caused by `change`. */
  const newly = (change: () => void): string[] => {
    change()
    return heard.splice(0)
  }
  expect(newly(() => serve(table, 'n2', 'shop'))).toEqual(['shop true'])
  expect(newly(() => table.markUnreachable('n2', 0))).toEqual(['n2 unreachable', 'shop false'])
  expect(newly(() => table.markReachable('n2'))).toEqual(['n2 reachable', 'shop true'])
  expect(newly(() => serve(table, 'n3', 'shop'))).toEqual(['shop true'])
  expect(newly(() => table.markLeft('n2', 0))).toEqual(['n2 left'])
  expect(newly(() => table.removeNode('n2', 0))).toEqual(['n2 forgotten'])
  expect(newly(() => table.removeNode('n3', 0))).toEqual(['shop false', 'n3 forgotten'])
})
