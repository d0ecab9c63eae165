import { expect, test } from 'vitest'
import type { RawHeaders } from '#core/http/headers.ts'
import { toLabelRoute, buildListenerFilter, selectRoutedLabels } from './label-route.ts'

const ROUTES = [
  toLabelRoute({
    endpoint: 'shop',
    match: { header: 'X-Canary', value: 'yes' },
    labels: [['version', 'canary']],
  }),
  toLabelRoute({
    endpoint: 'shop',
    match: { header: 'x-region', value: '' },
    labels: [
      ['region', 'eu'],
      ['version', 'stable'],
    ],
  }),
]

const LISTENERS = {
  canary: [['version', 'canary']],
  european: [
    ['version', 'stable'],
    ['region', 'eu'],
    ['rack', '7'],
  ],
  stable: [['version', 'stable']],
  plain: [],
} as const

/** Returns the listeners selected for a request with these headers. */
function meant(...headers: RawHeaders): string[] {
  const isMeant = buildListenerFilter(ROUTES, headers)
  return Object.entries(LISTENERS)
    .filter(([, labels]) => isMeant({ labels: new Map(labels) }))
    .map(([name]) => name)
}

test('buildListenerFilter: the first matching route selects the listeners that have all its labels', () => {
  expect(meant('X-CANARY', 'yes')).toEqual(['canary'])
  expect(meant('X-Region', 'mars')).toEqual(['european'])
  expect(meant('X-Region', 'eu', 'X-Canary', 'yes')).toEqual(['canary'])
})

test('buildListenerFilter: unmatched requests go to the listeners that no route selects', () => {
  expect(meant()).toEqual(['stable', 'plain'])
  expect(meant('X-Canary', 'no')).toEqual(['stable', 'plain'])
})

test('selectRoutedLabels: only labels used by routes are advertised to other nodes', () => {
  const labels = new Map(LISTENERS.european)
  expect([...selectRoutedLabels(ROUTES, labels).keys()]).toEqual(['version', 'region'])
  expect(selectRoutedLabels([], labels).size).toBe(0)
})
