import { expect, test } from 'vitest'
import { loadValue } from '../../config/read/load-config.ts'
import type { JwtVerifier } from './jwt-verifier.ts'
import { tenantSection } from '../settings.ts'
import { TenantVerifiers } from './tenant-verifiers.ts'

const FACTORY = { open: () => ({}) as JwtVerifier, close: () => {} }

function tenantOf(id: string, domain: string) {
  const auth = { hmac_secret_key: 'secret' }
  return loadValue(tenantSection, { id, auth, domains: [domain] })
}

test.each([
  ['acme', 'globex'],
  ['globex', 'acme'],
])(
  'TenantVerifiers: when two tenants claim a domain, the lowest tenant ID wins (added in the ' +
    'order %s, %s)',
  (...ids) => {
    const tenants = new TenantVerifiers(FACTORY, [])
    for (const id of ids) tenants.set(id, tenantOf(id, 'Shop.example.com'))
    expect(tenants.domains.get('shop.example.com')).toBe('acme')
    tenants.set('acme', undefined)
    expect(tenants.domains.get('shop.example.com')).toBe('globex')
    tenants.set('globex', tenantOf('globex', 'globex.example.com'))
    expect([...tenants.domains]).toEqual([['globex.example.com', 'globex']])
  },
)

test('TenantVerifiers: a tenant from the configuration file takes precedence when another tenant claims its domain', () => {
  const tenants = new TenantVerifiers(FACTORY, [tenantOf('globex', 'shop.example.com')])
  tenants.set('acme', tenantOf('acme', 'shop.example.com'))
  expect(tenants.domains.get('shop.example.com')).toBe('globex')
})
