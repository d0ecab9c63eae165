import { expect, test } from 'vitest'
import { DEFAULT_ANNOUNCEMENT } from '#core/protocol/agent-announcement.ts'
import { EndpointRegistry } from './registry.ts'
import type { LocalUpstream } from './upstream.ts'
import { asRouteKey } from '#core/routing-table/route-key.ts'

let upstreamCount = 0

function upstream(canOpenStream = true, streamCount = 0): LocalUpstream {
  upstreamCount += 1
  return {
    canOpenStream,
    streamCount,
    open: () => undefined,
    remoteAddress: '192.0.2.1:50000',
    announcement: DEFAULT_ANNOUNCEMENT,
    listenerId: String(upstreamCount),
    watchClose: () => () => {},
  }
}

test("EndpointRegistry: picks an endpoint's upstreams round-robin", () => {
  const registry = new EndpointRegistry()
  const members = [upstream(), upstream(), upstream()]
  for (const member of members) registry.add(asRouteKey('a'), member)
  const picked = Array.from({ length: 6 }, () => registry.pick(asRouteKey('a')))
  expect(new Set(picked.slice(0, 3))).toEqual(new Set(members))
  expect(picked.slice(3)).toEqual(picked.slice(0, 3))
})

test('EndpointRegistry: picks the upstream with the fewest in-flight requests', () => {
  const registry = new EndpointRegistry()
  const idle = [upstream(), upstream()]
  const busy = Array.from({ length: 5 }, (_, i) => upstream(true, i + 1))
  for (const member of [...busy, ...idle]) registry.add(asRouteKey('few'), member)
  const picked = Array.from({ length: 4 }, () => registry.pick(asRouteKey('few')))
  expect(picked).toEqual([...idle, ...idle])

  const many = Array.from({ length: 1_000 }, () => upstream())
  for (const member of many) registry.add(asRouteKey('many'), member)
  expect(new Set(many.map(() => registry.pick(asRouteKey('many')))).size).toBe(1_000)
})

test('EndpointRegistry: skips an upstream that is not accepting requests', () => {
  const registry = new EndpointRegistry()
  const good = upstream()
  registry.add(asRouteKey('a'), upstream(false))
  registry.add(asRouteKey('a'), good)
  expect([registry.pick(asRouteKey('a')), registry.pick(asRouteKey('a'))]).toEqual([good, good])
})

test('EndpointRegistry: an upstream that cannot reach its service is picked last', () => {
  const registry = new EndpointRegistry()
  const [bad, good] = [upstream(), upstream(true, 5)]
  registry.add(asRouteKey('a'), bad)
  const removeGood = registry.add(asRouteKey('a'), good)
  registry.onServiceUnreachable(bad)
  expect([registry.pick(asRouteKey('a')), registry.pick(asRouteKey('a'))]).toEqual([good, good])
  removeGood()
  expect(registry.pick(asRouteKey('a'))).toBeUndefined()
  expect(registry.pickEjected(asRouteKey('a'))).toBe(bad)
})

test('EndpointRegistry: an endpoint without upstreams is unknown', () => {
  const registry = new EndpointRegistry()
  expect(registry.pick(asRouteKey('a'))).toBeUndefined()
  registry.add(asRouteKey('a'), upstream(false))
  expect(registry.pick(asRouteKey('a'))).toBeUndefined()
})

test('EndpointRegistry: keeps exact counts, and removing an upstream twice has no effect', () => {
  const registry = new EndpointRegistry()
  const seen: [string, number][] = []
  registry.watch((endpointId, count) => seen.push([endpointId, count]))
  const removeFirst = registry.add(asRouteKey('a'), upstream())
  const removeSecond = registry.add(asRouteKey('a'), upstream())
  removeFirst()
  removeFirst()
  expect([...registry.counts()]).toEqual([['a', 1]])
  expect(registry.upstreamCount).toBe(1)
  removeSecond()
  expect(registry.endpointCount).toBe(0)
  expect(registry.upstreamCount).toBe(0)
  expect(seen).toEqual([
    ['a', 1],
    ['a', 2],
    ['a', 1],
    ['a', 0],
  ])
})

test('EndpointRegistry: treats __proto__ as an ordinary endpoint id', () => {
  const registry = new EndpointRegistry()
  const member = upstream()
  registry.add(asRouteKey('__proto__'), member)
  expect(registry.pick(asRouteKey('__proto__'))).toBe(member)
  expect(registry.pick(asRouteKey('constructor'))).toBeUndefined()
})

test('EndpointRegistry: ejection state is separate for the same listener id on different endpoints', () => {
  const registry = new EndpointRegistry()
  const own = upstream()
  const copy = { ...upstream(), listenerId: own.listenerId }
  registry.add(asRouteKey('a'), own)
  const removeCopy = registry.add(asRouteKey('b'), copy)
  registry.onServiceUnreachable(copy)
  expect([registry.pick(asRouteKey('a')), registry.pick(asRouteKey('b'))]).toEqual([own, undefined])
  registry.onServiceUnreachable(own)
  removeCopy()
  expect(registry.pick(asRouteKey('a'))).toBeUndefined()
})
