import { expect, test } from 'vitest'
import { EVENT_PATTERNS, matchesFilter } from './event-filter.ts'

const OFFLINE = { type: 'endpoint.offline', tenantId: 'acme' } as const

test('matchesFilter: filters by event type, wildcard and tenant', () => {
  const filters = [
    {},
    { events: ['endpoint.offline'] },
    { events: ['node.left', 'endpoint.*'], tenants: ['other', 'acme'] },
    { events: ['endpoint.online'] },
    { events: ['node.*'], tenants: ['acme'] },
    { events: ['endpoint.*'], tenants: ['other'] },
  ]
  expect(filters.map((filter) => matchesFilter(OFFLINE, filter))).toEqual([
    true,
    true,
    true,
    false,
    false,
    false,
  ])
})

test('EVENT_PATTERNS: contains every event type, plus one wildcard per type prefix', () => {
  expect(EVENT_PATTERNS).toContain('limit.exceeded')
  expect(EVENT_PATTERNS.filter((pattern) => pattern.startsWith('node.'))).toEqual([
    'node.joined',
    'node.unreachable',
    'node.returned',
    'node.draining',
    'node.uninformed',
    'node.left',
    'node.*',
  ])
})
