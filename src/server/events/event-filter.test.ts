import { expect, test } from 'vitest'
import { EVENT_PATTERNS, isWanted } from './event-filter.ts'

const OFFLINE = { type: 'endpoint.offline', tenantId: 'acme' } as const

test('isWanted: a filter names types, groups of types, and tenants', () => {
  const filters = [
    {},
    { events: ['endpoint.offline'] },
    { events: ['node.left', 'endpoint.*'], tenants: ['other', 'acme'] },
    { events: ['endpoint.online'] },
    { events: ['node.*'], tenants: ['acme'] },
    { events: ['endpoint.*'], tenants: ['other'] },
  ]
  expect(filters.map((filter) => isWanted(OFFLINE, filter))).toEqual([
    true,
    true,
    true,
    false,
    false,
    false,
  ])
})

test('EVENT_PATTERNS: each type, and one group for each first word', () => {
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
