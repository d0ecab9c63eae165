import { expect, test } from 'vitest'
import { DEFAULT_ANNOUNCEMENT } from '#core/protocol/agent-announcement.ts'
import { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { YamuxError } from '#core/yamux/errors.ts'
import { toRouteKey } from '../../base/tenants/route-key.ts'
import { EndpointRegistry } from '../../base/upstreams/registry.ts'
import { ServiceUpstreams } from './service-upstreams.ts'

const [SITE, DB, WIKI] = ['site', 'db', 'wiki'].map((id) => toRouteKey('', id))

function world() {
  const registry = new EndpointRegistry()
  const table = new ClusterTable('n1', { random: Math.random, getInFlightCount: () => 0 })
  const services = new ServiceUpstreams({ registry, table })
  const set = (routeKey, via = 'site', target = '10.0.0.7:5432') =>
    services.set(routeKey, { via, target, protocol: 'tcp', sinceMs: 0 })
  const connect = (routeKey, digit = '1') => {
    const tunnel = {
      canOpenStream: true,
      canDialTargets: true,
      streamCount: 0,
      announcement: DEFAULT_ANNOUNCEMENT,
      listenerId: digit.repeat(32),
      remoteAddress: `agent ${digit}`,
      open: (handler) => ({
        write: (bytes) => (tunnel.last = { handler, header: Buffer.from(bytes).toString() }),
      }),
    }
    tunnel.leave = registry.add(routeKey, tunnel)
    return tunnel
  }
  return { registry, services, set, connect }
}

test('ServiceUpstreams: a network service only uses a network in its own tenant', () => {
  const { registry, set, connect } = world()
  const db = toRouteKey('acme', 'db')
  set(db)
  connect(SITE)
  connect(toRouteKey('globex', 'site'))
  expect(registry.has(db)).toBe(false)
  const own = connect(toRouteKey('acme', 'site'))
  registry.pick(db).open({})
  expect(own.last.header).toBe('10.0.0.7:5432 service db\n')
  own.leave()
  expect(registry.has(db)).toBe(false)
})

test('ServiceUpstreams: an agent that cannot reach a target is skipped for that target only', () => {
  const { registry, set, connect } = world()
  set(DB)
  set(WIKI)
  const first = connect(SITE, '1')
  connect(SITE, '2')
  registry.getUpstreams(DB)[0].open({ reset: () => {} })
  first.last.handler.reset(new YamuxError('declined'))
  const picked = (routeKey) => [1, 2].map(() => registry.pick(routeKey).remoteAddress).sort()
  expect(picked(DB)).toEqual(['agent 2', 'agent 2'])
  expect(picked(WIKI)).toEqual(['agent 1', 'agent 2'])
  expect(picked(SITE)).toEqual(['agent 1', 'agent 2'])
})

test('ServiceUpstreams: a network service keeps an upstream while its definition is being replaced', () => {
  const { registry, services, set, connect } = world()
  const tunnel = connect(SITE)
  const counts = []
  registry.watch((_, count) => counts.push(count))
  set(DB)
  set(DB, 'site', 'db.corp:5432')
  registry.pick(DB).open({})
  expect(tunnel.last.header).toMatch(/^db\.corp:5432 /)
  services.set(DB, undefined)
  expect([counts, services.countServices(SITE)]).toEqual([[1, 2, 1, 0], 0])
})

test('ServiceUpstreams: services that refer to each other after concurrent writes do not recurse forever', () => {
  const { registry, set, connect } = world()
  set(DB, 'wiki')
  set(WIKI, 'db')
  const tunnels = [connect(DB, '1'), connect(WIKI, '2')]
  expect(registry.upstreamCount).toBe(4)
  for (const tunnel of tunnels) tunnel.leave()
  expect(registry.upstreamCount).toBe(0)
})
