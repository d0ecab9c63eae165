import fc from 'fast-check'
import { expect, test } from 'vitest'
import { buildHref, parseRoute } from './router.ts'

test('Router: any endpoint id round-trips through a URL fragment', () => {
  const text = fc.string({ minLength: 1, unit: 'grapheme' })
  fc.assert(
    fc.property(text, text, (id, tenant) => {
      const { path, query } = parseRoute(buildHref(['endpoints', id], { tenant }))
      expect([path, query.get('tenant')]).toEqual([['endpoints', id], tenant])
    }),
  )
})

test.each([
  ['', ['']],
  ['#/', ['']],
  ['#/nodes', ['nodes']],
  ['#/endpoints/%E0', ['endpoints', '%E0']],
])('Router: parses %j as the path %j', (hash, path) => {
  expect(parseRoute(hash).path).toEqual(path)
})
