import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { fakeUpstream, routeTo } from '#test/support/fakes/fake-upstream.ts'
import { DEFAULT_ANNOUNCEMENT } from '#core/protocol/agent-announcement.ts'
import { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { endpointKey, FEATURES_KEY } from '#core/routing-table/node.ts'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import { Metrics } from '#io/metrics/metrics.ts'
import type { RelayPreamble } from '../../cluster/relay/preamble.ts'
import type { ServiceUnreachableCallback } from '../../cluster/relay/relay-upstream.ts'
import { PinnedConnection, PinnedRequest } from '../../base/upstreams/connection-pin.ts'
import { EndpointRegistry } from '../../base/upstreams/registry.ts'
import type { LocalUpstream } from '../../base/upstreams/upstream.ts'
import { Router } from './router.ts'

const HOLD_MS = 2_000
const EJECTED_MS = 1_000
const E = asRouteKey('e')

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] })
})

afterEach(() => {
  vi.useRealTimers()
})

/** A local tunnel with the given number of in-flight requests. */
function tunnel(streamCount = 0): LocalUpstream {
  return Object.assign(fakeUpstream(), {
    streamCount,
    remoteAddress: '192.0.2.1:50000',
    announcement: DEFAULT_ANNOUNCEMENT,
    listenerId: '',
    watchClose: () => () => {},
  })
}

interface Relayed {
  readonly nodeId: string
  readonly preamble: RelayPreamble
  readonly serviceUnreachable: ServiceUnreachableCallback
}

/** A router with simulated peer nodes. */
function world() {
  const registry = new EndpointRegistry()
  const inFlight = new Map<string, number>()
  const table = new ClusterTable('me', {
    random: () => 0,
    getInFlightCount: (id) => inFlight.get(id) ?? 0,
  })
  const metrics = new Metrics()
  const relayed: Relayed[] = []
  const relayUpstream = fakeUpstream()
  const sessions = new Set<string>()
  const relays = {
    hasSessionTo: (id: string) => sessions.has(id),
    createUpstream: (
      { id }: { readonly id: string },
      preamble: RelayPreamble,
      serviceUnreachable: ServiceUnreachableCallback,
    ) => {
      relayed.push({ nodeId: id, preamble, serviceUnreachable })
      return relayUpstream
    },
  } as unknown as ConstructorParameters<typeof Router>[0]['relays']
  const router = new Router({ registry, table, relays, metrics, holdMs: HOLD_MS })
  const join = (id: string, upstreams: number, features = ''): void => {
    table.addNode(id, `${id}:1`, 0)
    table.upsertKey(id, FEATURES_KEY, features, 0)
    table.upsertKey(id, endpointKey(E), String(upstreams), 0)
    table.markReachable(id)
  }
  return { registry, table, inFlight, metrics, relayed, relayUpstream, sessions, router, join }
}

const search = () => routeTo('')

test('Router: prefers a local tunnel to another node', () => {
  const { registry, router, join, relayed } = world()
  join('n2', 1)
  const own = tunnel(100)
  registry.add(E, own)
  expect(router.pick(search())).toBe(own)
  expect(relayed).toEqual([])
})

test('Router: passes over a busy agent for a spare one, first here and then on another node', () => {
  const { registry, router, join, relayUpstream, relayed } = world()
  const [busy, spare] = [Object.assign(tunnel(10), { isBusy: true }), tunnel(100)]
  registry.add(E, busy)
  expect(router.pick(search())).toBe(busy)
  join('n2', 1)
  const removeSpare = registry.add(E, spare)
  expect(router.pick(search())).toBe(spare)
  removeSpare()
  expect(router.pick(search())).toBe(relayUpstream)
  relayed[0].serviceUnreachable(false)
  expect(router.pick(search())).toBe(busy)
  expect(router.noUpstreamReply(search()).error).toBe('the agent is overloaded')
})

test('Router: picks the local tunnel with the fewest in-flight requests', () => {
  const { registry, router } = world()
  const idle = tunnel(0)
  for (const each of [tunnel(3), idle, tunnel(1)]) registry.add(E, each)
  expect([router.pick(search()), router.pick(search())]).toEqual([idle, idle])
})

test('Router: relays a request to another node if there is no local tunnel, and counts it as a remote request', async () => {
  const { router, join, relayed, relayUpstream, metrics } = world()
  join('n2', 1)
  expect(router.pick(search())).toBe(relayUpstream)
  expect(relayed).toMatchObject([
    {
      nodeId: 'n2',
      preamble: { routeKey: 'e', clientAddress: '192.0.2.7', kind: 'request', tenantId: '' },
    },
  ])
  expect(await metrics.text()).toContain('piko_upstreams_remote_requests_total{node_id="n2"} 1')
})

test("Router: drops a departed node's series, but keeps its requests in the total", async () => {
  const { router, join, table, metrics } = world()
  join('n2', 1)
  router.pick(search())
  table.removeNode('n2', 0)
  expect(await metrics.text()).not.toContain('n2')
  expect(router.relayedCount).toBe(1)
})

test('Router: a relayed request carries its trace context', () => {
  const { router, join, relayed } = world()
  join('n2', 1)
  const attemptContext = { traceId: 'a'.repeat(32), spanId: 'b'.repeat(16) }
  router.pick({ ...search(), trace: { attemptContext } })
  expect(relayed[0]?.preamble.trace).toEqual(attemptContext)
})

test('Router: picks the node with the fewest in-flight requests per upstream', () => {
  const { router, join, relayed, inFlight } = world()
  join('n2', 1)
  join('n3', 10)
  inFlight.set('n2', 2)
  inFlight.set('n3', 10)
  router.pick(search())
  expect(relayed.map(({ nodeId }) => nodeId)).toEqual(['n3'])
})

test('Router: tries each node at most once per request', () => {
  const { router, join, relayed } = world()
  join('n2', 1)
  join('n3', 1)
  const one = search()
  router.pick(one)
  router.pick(one)
  expect(router.pick(one)).toBeUndefined()
  expect(new Set(relayed.map(({ nodeId }) => nodeId))).toEqual(new Set(['n2', 'n3']))
  expect(one.triedNodes).toEqual(new Set(['n2', 'n3']))
})

test('Router: if a service is unreachable, retries on the same node if that node has another upstream', () => {
  const { router, join, relayed } = world()
  join('n2', 2)
  const one = search()
  router.pick(one)
  relayed[0]?.serviceUnreachable(true)
  router.pick({ ...one, healthyOnly: true })
  expect(relayed).toHaveLength(2)
})

test('Router: temporarily ejects a node whose service is unreachable', () => {
  const { router, join, relayed } = world()
  join('n2', 1)
  router.pick(search())
  relayed[0]?.serviceUnreachable(false)
  expect(router.pick({ ...search(), healthyOnly: true })).toBeUndefined()
  vi.advanceTimersByTime(EJECTED_MS)
  expect(router.pick({ ...search(), healthyOnly: true })).toBeDefined()
})

test('Router: prefers other nodes to a local tunnel whose service is unreachable', () => {
  const { registry, router, join, relayUpstream } = world()
  const bad = tunnel()
  registry.add(E, bad)
  registry.onServiceUnreachable(bad)
  expect(router.pick({ ...search(), healthyOnly: true })).toBeUndefined()
  expect(router.pick(search())).toBe(bad)
  join('n2', 1)
  expect(router.pick(search())).toBe(relayUpstream)
})

test('Router: an endpoint counts as served if it has local or remote upstreams', () => {
  const { registry, router, join } = world()
  expect(router.isServed(E)).toBe(false)
  const remove = registry.add(E, tunnel())
  expect(router.isServed(E)).toBe(true)
  remove()
  expect(router.isServed(E)).toBe(false)
  join('n2', 1)
  expect(router.isServed(E)).toBe(true)
})

test('Router: expects an endpoint to reappear after its node becomes unreachable', () => {
  const { router, table, join } = world()
  expect(router.mayReconnectSoon(search())).toBe(false)
  join('n2', 1)
  table.upsertKey('n2', endpointKey(E), '0', performance.now())
  table.markUnreachable('n2', performance.now())
  expect(router.mayReconnectSoon(search())).toBe(true)
})

test('Router: holds a request while the teardown of the only tunnel is queued', () => {
  const { registry, router } = world()
  registry.add(E, Object.assign(tunnel(), { hasDisconnected: true }))
  expect(router.mayReconnectSoon(search())).toBe(true)
})

test('Router: resumes a held request exactly once when its endpoint appears', () => {
  const { router } = world()
  const resumed: string[] = []
  expect(router.hold(E, () => resumed.push('e'))).toBe(performance.now() + HOLD_MS)
  router.hold(asRouteKey('f'), () => resumed.push('f'))
  router.onEndpointAvailable(E)
  expect(resumed).toEqual(['e'])
  vi.advanceTimersByTime(HOLD_MS)
  expect(resumed).toEqual(['e', 'f'])
})

test('Router: limits held requests per endpoint and in total', () => {
  const { router } = world()
  const waiting = (endpointId: string): boolean =>
    router.hold(asRouteKey(endpointId), () => {}) !== undefined
  const ofOne = Array.from({ length: 300 }, () => waiting('e'))
  expect(ofOne.filter(Boolean)).toHaveLength(256)
  const ofMany = Array.from({ length: 5_000 }, (_, i) => waiting(`e${i}`))
  expect(ofMany.filter(Boolean)).toHaveLength(4_096 - 256)
})

test('Router: relays an NTLM or Negotiate request with its connection ID to a node that supports connection pinning', () => {
  const { router, join, relayed } = world()
  join('n2', 1, 'connection-id')
  const pinning = new PinnedRequest(E, new PinnedConnection('0'.repeat(32), () => {}))
  router.pick({ ...search(), pinning })
  expect(relayed).toMatchObject([
    { preamble: { pinning: { step: 'first', connectionId: '0'.repeat(32) } } },
  ])
})

test('Router: notifies a peer that a pinned connection closed only if a relay session is already open', () => {
  const { router, join, relayed, relayUpstream, sessions } = world()
  join('n2', 1, 'connection-id')
  const ended = (): void => {
    router.onPinEnded(E, { kind: 'node', nodeId: 'n2' }, '0'.repeat(32))
  }
  ended()
  expect(relayed).toEqual([])
  sessions.add('n2')
  ended()
  expect(relayed).toMatchObject([{ preamble: { pinning: { step: 'over' } } }])
  expect(relayUpstream.streams).toHaveLength(1)
})
