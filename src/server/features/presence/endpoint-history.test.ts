import { expect, test } from 'vitest'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import { EndpointHistory, type EndpointRecord } from './endpoint-history.ts'

const SHOP = asRouteKey('shop')
const MINUTE = 60_000
const BOUNDS = { retentionMs: 60 * MINUTE, offlineEndpointsMax: 3 }

function seen(history: EndpointHistory, nowMs: number): string[] {
  return Array.from(history.records('all', nowMs), textOf)
}

/** `shop first 1 online 2 gone 3`, in minutes. */
function textOf({ routeKey, firstSeenMs, onlineSinceMs, goneSinceMs }: EndpointRecord): string {
  const gone = goneSinceMs === undefined ? '' : ` gone ${goneSinceMs / MINUTE}`
  return `${routeKey} first ${firstSeenMs / MINUTE} online ${onlineSinceMs / MINUTE}${gone}`
}

test('EndpointHistory: tracks an endpoint that comes online, goes offline and returns', () => {
  const history = new EndpointHistory(BOUNDS)
  history.update(SHOP, true, 1 * MINUTE)
  history.update(SHOP, true, 2 * MINUTE)
  expect(seen(history, 2 * MINUTE)).toEqual(['shop first 1 online 1'])
  history.update(SHOP, false, 3 * MINUTE)
  history.update(SHOP, false, 4 * MINUTE)
  expect(seen(history, 4 * MINUTE)).toEqual(['shop first 1 online 1 gone 3'])
  history.update(SHOP, true, 5 * MINUTE)
  expect(seen(history, 5 * MINUTE)).toEqual(['shop first 1 online 5'])
})

test('EndpointHistory: a quick agent reconnect does not count as going offline', () => {
  const history = new EndpointHistory(BOUNDS)
  history.update(SHOP, true, 0)
  history.update(SHOP, false, MINUTE)
  history.update(SHOP, true, MINUTE + 9_999)
  expect(history.get(SHOP, 2 * MINUTE)?.onlineSinceMs).toBe(0)
  history.update(SHOP, false, 2 * MINUTE)
  history.update(SHOP, true, 2 * MINUTE + 10_000)
  expect(history.get(SHOP, 3 * MINUTE)?.onlineSinceMs).toBe(2 * MINUTE + 10_000)
})

test('EndpointHistory: evicts offline endpoints after the retention time and beyond the size limit', () => {
  const history = new EndpointHistory(BOUNDS)
  for (const [minute, name] of ['a', 'b', 'c', 'd'].entries()) {
    history.update(asRouteKey(name), true, 0)
    history.update(asRouteKey(name), false, minute * MINUTE)
  }
  const names = (nowMs: number) =>
    Array.from(history.records('gone', nowMs), ({ routeKey }) => routeKey)
  expect(names(3 * MINUTE)).toEqual(['b', 'c', 'd'])
  expect(names(61 * MINUTE)).toEqual(['b', 'c', 'd'])
  expect(names(61 * MINUTE + 1)).toEqual(['c', 'd'])
})

test('EndpointHistory: a starting node gets the history of its peers', () => {
  const old = new EndpointHistory(BOUNDS)
  for (const name of ['shop', 'wiki', 'blog']) old.update(asRouteKey(name), true, 1 * MINUTE)
  old.update(asRouteKey('wiki'), false, 2 * MINUTE)
  const started = new EndpointHistory(BOUNDS)
  started.update(SHOP, true, 5 * MINUTE)
  started.merge(old.records('all', 5 * MINUTE), 5 * MINUTE)
  // This node learns a moment later that blog is online.
  started.update(asRouteKey('blog'), true, 5 * MINUTE + 1)
  expect(seen(started, 5 * MINUTE + 1)).toEqual([
    'shop first 1 online 1',
    'blog first 1 online 1',
    'wiki first 1 online 1 gone 2',
  ])
})

test("EndpointHistory: merging a peer's history does not override local observations", () => {
  const history = new EndpointHistory(BOUNDS)
  history.update(SHOP, true, 3 * MINUTE)
  const late = { routeKey: SHOP, firstSeenMs: 4 * MINUTE, onlineSinceMs: 4 * MINUTE }
  history.merge([{ ...late, goneSinceMs: 5 * MINUTE }], 6 * MINUTE)
  expect(seen(history, 6 * MINUTE)).toEqual(['shop first 3 online 3'])
})
