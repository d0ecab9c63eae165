import { expect, test, vi } from 'vitest'
import { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import { BalancingRules } from '../balancing/balancing-rules.ts'
import { EndpointPolicies, type FilterProvider, CACHED_POLICIES_MAX } from './endpoint-policy.ts'
import { AccessRules } from './rules/access-rules.ts'

const SHOP = asRouteKey('shop')
const WIKI = asRouteKey('wiki')

/** Endpoints have upstreams unless their names begin with `made-up`. */
function policiesOf(...sources: FilterProvider[]) {
  const table = new ClusterTable('n1', { random: Math.random, getInFlightCount: () => 0 })
  const balancingRules = new BalancingRules({
    affinity: [{ endpoint: 'mcp-*', mode: 'mcp' }],
    routes: [],
  })
  const isServed = (routeKey: string) => !routeKey.startsWith('made-up')
  const policies = new EndpointPolicies({
    table,
    accessRules: new AccessRules([]),
    balancingRules,
    isServed,
  })
  for (const source of sources) policies.add(source)
  return { table, policies }
}

test('EndpointPolicies: the policy is empty when nothing is configured', () => {
  const { policies } = policiesOf(() => undefined)
  expect(policies.get(SHOP)).toEqual({
    rules: [],
    filters: [],
    isTlsPassthrough: false,
    balancing: undefined,
  })
  expect(policies.checkListener(SHOP)).toBeUndefined()
})

test("EndpointPolicies: a policy reflects the endpoint's rules, listeners and TLS passthrough", () => {
  const { table, policies } = policiesOf()
  table.tlsEndpoints.add('n2', SHOP)
  table.listeners.upsert('n2', { routeKey: WIKI, listenerId: 'a' }, '')
  expect(policies.get(SHOP)).toMatchObject({ isTlsPassthrough: true, balancing: undefined })
  expect(policies.get(WIKI).balancing).toEqual({ affinity: undefined, routes: [] })
  expect(policies.get(asRouteKey('mcp-a')).balancing?.affinity?.kind).toBe('mcp')
})

test('EndpointPolicies: caches the results of filter providers until a change occurs', () => {
  const source = vi.fn<FilterProvider>()
  const { policies } = policiesOf(source)
  const asked = () => {
    source.mockClear()
    for (const routeKey of [SHOP, WIKI, SHOP]) policies.get(routeKey)
    return source.mock.calls.flat()
  }
  expect(asked()).toEqual([SHOP, WIKI])
  expect(asked()).toEqual([])
  policies.invalidate(WIKI)
  expect(asked()).toEqual([WIKI])
  policies.invalidate()
  expect(asked()).toEqual([SHOP, WIKI])
  policies.add(() => undefined)
  expect(asked()).toEqual([SHOP, WIKI])
})

test('EndpointPolicies: unknown endpoints get filters but never evict the cached policies of known endpoints', () => {
  const filter = {}
  const { policies } = policiesOf(() => filter)
  const ofShop = policies.get(SHOP)
  for (let i = 0; i <= CACHED_POLICIES_MAX; i++) policies.get(asRouteKey(`made-up-${i}`))
  expect(policies.get(asRouteKey('made-up')).filters).toEqual([filter])
  expect(policies.get(SHOP)).toBe(ofShop)
})

test('EndpointPolicies: the cache size is bounded', () => {
  const { policies } = policiesOf()
  const ofShop = policies.get(SHOP)
  for (let i = 0; i < CACHED_POLICIES_MAX; i++) policies.get(asRouteKey(`served-${i}`))
  expect(policies.get(SHOP)).not.toBe(ofShop)
})

test('EndpointPolicies: a listener is rejected by the first filter that denies it', () => {
  const refusing = (status: number) => () => ({
    listener: () => ({ status, error: 'no', kind: 'request' }) as const,
  })
  const { policies } = policiesOf(() => ({}), refusing(503), refusing(403))
  expect(policies.checkListener(SHOP)?.status).toBe(503)
})
