import { expect, test } from 'vitest'
import { toRouteKey } from '../../base/tenants/route-key.ts'
import { BalancingRules } from './balancing-rules.ts'

function kindOf(rules: BalancingRules, endpointId: string, tenantId = ''): string | undefined {
  return rules.getAffinity(toRouteKey(tenantId, endpointId))?.kind
}

test('BalancingRules: the first rule that matches the endpoint wins, regardless of tenant', () => {
  const rules = new BalancingRules({
    routes: [],
    affinity: [
      { endpoint: 'mcp-old', mode: 'none' },
      { endpoint: 'mcp-*', mode: 'mcp' },
      { endpoint: '*.v1', mode: 'client' },
    ],
  })
  expect(kindOf(rules, 'mcp-old')).toBe('none')
  expect(kindOf(rules, 'mcp-')).toBe('mcp')
  expect(kindOf(rules, 'mcp-search', 'acme')).toBe('mcp')
  expect(kindOf(rules, 'a.v1')).toBe('client')
  expect(kindOf(rules, 'a-v1')).toBe(undefined)
  expect(kindOf(rules, 'my-mcp-search')).toBe(undefined)
})

test("BalancingRules: reconfiguring replaces an endpoint's previous rules", () => {
  const rules = new BalancingRules({ affinity: [{ endpoint: '*', mode: 'client' }], routes: [] })
  expect(kindOf(rules, 'shop')).toBe('client')
  rules.configure({ affinity: [{ endpoint: '*', mode: 'mcp' }], routes: [] })
  expect(kindOf(rules, 'shop')).toBe('mcp')
  rules.configure({ affinity: [], routes: [] })
  expect(kindOf(rules, 'shop')).toBe(undefined)
})
