import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { Metrics } from '#io/metrics/metrics.ts'
import { Router } from '../../proxy/routing/router.ts'
import { WorkerAnnouncer } from '../../node/workers/worker-announcer.ts'
import { ClaimedHosts } from './claimed-hosts.ts'
import { RestartHolds } from './restart-holds.ts'
import { TlsEndpointAdvertiser } from './tls-endpoint-advertiser.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** Builds a node on which the endpoint `Shop` is restarting. */
function createNode(holdMs = 2_000) {
  const table = new ClusterTable('n1', { random: Math.random, getInFlightCount: () => 0 })
  const membership = new WorkerAnnouncer(table, () => {})
  const registry = { getUpstreams: () => [] }
  const claimedHosts = new ClaimedHosts({
    advertise: (host, routeKey) => membership.advertiseHost(host, routeKey),
    findHostTarget: () => {},
    lingerMs: holdMs,
  })
  const tlsAdvertiser = new TlsEndpointAdvertiser({ registry, membership, lingerMs: holdMs })
  const router = new Router({ registry, table, metrics: new Metrics(), holdMs })
  const holds = new RestartHolds({ table, membership, claimedHosts, tlsAdvertiser })
  holds.add({ routeKey: 'Shop', hosts: ['app.example'], isTlsPassthrough: true })
  const getHoldMs = (routeKey) => {
    const deadlineMs = router.mayReconnectSoon({ routeKey })
      ? router.hold(routeKey, () => {})
      : undefined
    return deadlineMs === undefined ? 0 : deadlineMs - performance.now()
  }
  const getRouting = () => [
    table.findEndpointByHost('app.example'),
    table.tlsEndpoints.has('Shop'),
    table.resolveHostLabel('', 'shop', performance.now()),
  ]
  return { table, membership, getHoldMs, getRouting }
}

test('RestartHolds: an endpoint stays routable, and its requests are held, for 15 s', () => {
  const { getHoldMs, getRouting } = createNode()
  vi.advanceTimersByTime(10_000)
  expect([getHoldMs('Shop'), getHoldMs('unknown')]).toEqual([5_000, 0])
  expect(getRouting()).toEqual(['Shop', true, 'Shop'])
  vi.advanceTimersByTime(7_001)
  expect(getHoldMs('Shop')).toBe(0)
  expect(getRouting()).toEqual([undefined, false, 'shop'])
})

test('RestartHolds: an agent that crashes after its restart gets only the ordinary hold', () => {
  const { membership, getHoldMs, getRouting } = createNode()
  membership.advertiseEndpoint('Shop', 1)
  membership.advertiseEndpoint('Shop', 0)
  expect(getHoldMs('Shop')).toBe(2_000)
  vi.advanceTimersByTime(2_001)
  expect(getRouting()).toEqual([undefined, false, 'shop'])
})

test('RestartHolds: the services of a restarting network are held too', () => {
  const { table, getHoldMs } = createNode()
  table.networkByService.set('db', 'Shop')
  expect(getHoldMs('db')).toBe(15_000)
})

test('RestartHolds: a proxy.hold of 0 disables holding, but keeps the host claims', () => {
  const { getHoldMs, getRouting } = createNode(0)
  expect([getHoldMs('Shop'), getRouting()[0]]).toEqual([0, 'Shop'])
})
