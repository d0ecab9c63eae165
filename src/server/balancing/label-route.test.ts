import { expect, test } from 'vitest'
import type { Fields } from '../../http/fields.ts'
import { labelRouteOf, listenersFor, routedLabels } from './label-route.ts'

const ROUTES = [
  labelRouteOf({
    endpoint: 'shop',
    match: { header: 'X-Canary', value: 'yes' },
    labels: [['version', 'canary']],
  }),
  labelRouteOf({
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
function meant(...fields: Fields): string[] {
  const isMeant = listenersFor(ROUTES, fields)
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
  expect([...routedLabels(ROUTES, labels).keys()]).toEqual(['version', 'region'])
  expect(routedLabels([], labels).size).toBe(0)
})
