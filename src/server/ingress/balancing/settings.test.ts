import { expect, test } from 'vitest'
import { routesSetting, findShadowedRules, type RouteRule } from './settings.ts'
import { loadValue } from '#io/config/read/load-config.ts'
import { section } from '#io/config/schema/section.ts'

function route(endpoint: string, header: string, value = ''): RouteRule {
  return { endpoint, match: { header, value }, labels: [['version', 'canary']] }
}

function warnings(affinity: readonly string[], routes: readonly RouteRule[] = []): unknown[] {
  const rules = affinity.map((endpoint) => ({ endpoint, mode: 'client' }))
  return [...findShadowedRules({ affinity: rules, routes })]
}

test('findShadowedRules: warns about a rule whose endpoints all match an earlier rule', () => {
  expect(warnings(['shop', 'mcp-*', '*'])).toEqual([])
  expect(warnings(['mcp-*', 'shop', 'mcp-a-*', 'mcp-b', 'a-mcp-b'])).toEqual([
    {
      at: 'affinity',
      text:
        'the affinity rule for mcp-a-* never applies: ' +
        'it is shadowed by the earlier rule for mcp-*',
    },
    {
      at: 'affinity',
      text:
        'the affinity rule for mcp-b never applies: ' +
        'it is shadowed by the earlier rule for mcp-*',
    },
  ])
})

test("findShadowedRules: takes a route's header name and value into account", () => {
  const apart = [route('shop', 'x-canary', 'a'), route('shop', 'x-canary', 'b'), route('*', 'x-b')]
  expect(warnings([], apart)).toEqual([])
  const covered = [route('*', 'X-Canary'), route('shop', 'x-canary', 'b')]
  expect(warnings([], covered)).toMatchObject([{ at: 'routes' }])
})

test('rejects a route whose labels exceed the size limit of a gossip value', () => {
  const withLabel = (value: string) => () =>
    loadValue(section({ routes: routesSetting }), {
      routes: [{ endpoint: 'shop', match: { header: 'x-canary' }, labels: [`version=${value}`] }],
    })
  expect(withLabel('x'.repeat(64))).not.toThrow()
  expect(withLabel('東'.repeat(30))).toThrow('too long to gossip between nodes')
})
