import { expect, test } from 'vitest'
import { HostClaims } from './host-claims.ts'
import { asRouteKey } from './route-key.ts'

const [blog, shop, wiki] = ['blog', 'shop', 'wiki'].map(asRouteKey) as [never, never, never]
const ALL = () => true

test('HostClaims: when endpoints claim the same host, the lowest route key wins regardless of claim order', () => {
  const claims = new HostClaims()
  claims.set('n2', 'app.example', wiki)
  claims.set('n1', 'app.example', shop)
  claims.set('n3', 'app.example', blog)
  expect(claims.find('app.example', ALL)).toBe(blog)
  // First n3 is unreachable, then all nodes are.
  expect(claims.find('app.example', (nodeId) => nodeId !== 'n3')).toBe(shop)
  expect(claims.find('app.example', () => false)).toBe(blog)
})

test('HostClaims: an exact name takes precedence over a wildcard', () => {
  const claims = new HostClaims()
  claims.set('n1', '*.example', blog)
  claims.set('n1', 'app.example', shop)
  expect(claims.find('app.example', ALL)).toBe(shop)
  expect(claims.find('www.example', ALL)).toBe(blog)
  expect(claims.find('example', ALL)).toBeUndefined()
})

test('HostClaims: removes a claim when its node is removed or withdraws it', () => {
  const claims = new HostClaims()
  for (const host of ['a.example', 'b.example']) {
    claims.set('n1', host, shop)
    claims.set('n2', host, wiki)
  }
  claims.clear('n1')
  expect(claims.find('a.example', ALL)).toBe(wiki)
  claims.delete('n2', 'a.example')
  expect(claims.find('a.example', ALL)).toBeUndefined()
  expect(claims.find('b.example', ALL)).toBe(wiki)
})
