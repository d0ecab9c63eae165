import { expect, test } from 'vitest'
import { formatAffinityMode, parseAffinityMode } from './affinity-mode.ts'

test('parseAffinityMode: parses each mode and lower-cases header names', () => {
  const modes = ['none', 'client', 'header:X-User', 'cookie:Replica', 'mcp'].map(parseAffinityMode)
  expect(modes.map((mode) => mode && formatAffinityMode(mode))).toEqual([
    'none',
    'client',
    'header:x-user',
    'cookie:Replica',
    'mcp',
  ])
})

test.each([
  '',
  'Client',
  'header',
  'header:',
  'cookie:a b',
  'cookie:a;b',
  `header:${'x'.repeat(65)}`,
])('parseAffinityMode: rejects %j', (text) => {
  expect(parseAffinityMode(text)).toBe(undefined)
})
