import { expect, test } from 'vitest'
import type { EndpointListeners } from '#core/routing-table/listener-table.ts'
import { DEFAULT_TRAITS } from '#core/routing-table/listener-traits.ts'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import { SESSION_TAG, SessionTags } from './session-tags.ts'

const SHOP = asRouteKey('shop')
const IDS = ['a'.repeat(32), 'b'.repeat(32)] as const

function listeners(...ids: readonly string[]): EndpointListeners {
  const targets = ids.map((id) => Object.assign({ id, hash: 0, nodes: [] }, DEFAULT_TRAITS))
  return { targets, affinity: 'mcp', isUniform: true }
}

test('SessionTags: a tag resolves to its listener on every node that has the secret', () => {
  const tag = new SessionTags(['secret']).getTag(SHOP, IDS[1])
  expect(tag).toMatch(SESSION_TAG)
  const other = new SessionTags(['secret'])
  expect(other.find(SHOP, listeners(...IDS), tag)?.id).toBe(IDS[1])
  expect(other.find(SHOP, listeners(IDS[0]), tag)).toBe(undefined)
  expect(new SessionTags(['another']).find(SHOP, listeners(...IDS), tag)).toBe(undefined)
})

test('SessionTags: accepts tags derived from a previous secret', () => {
  const tag = new SessionTags(['old']).getTag(SHOP, IDS[0])
  expect(new SessionTags(['new', 'old']).find(SHOP, listeners(...IDS), tag)?.id).toBe(IDS[0])
})

test('SessionTags: nodes derive identical tags even without a cluster secret', () => {
  const tag = new SessionTags([]).getTag(SHOP, IDS[0])
  expect(new SessionTags([]).find(SHOP, listeners(...IDS), tag)?.id).toBe(IDS[0])
})

test('SessionTags: a listener has a different tag for each endpoint', () => {
  const tags = new SessionTags([])
  expect(tags.getTag(SHOP, IDS[0])).not.toBe(tags.getTag(asRouteKey('wiki'), IDS[0]))
})
