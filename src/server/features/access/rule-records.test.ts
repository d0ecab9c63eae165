import { expect, test } from 'vitest'
import { DeletedTenants } from '../../base/tenants/deleted-tenants.ts'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { AccessRules } from '../../ingress/access/rules/access-rules.ts'
import { toRouteKey } from '../../base/tenants/route-key.ts'
import { RuleRecords } from './rule-records.ts'

const NAMES = ['wiki', 'www', 'shop', 'wiki, www', 'acme/wiki', 'acme/shop', 'globex/wiki']

/** Stores a rule that admits everybody, as a release does. */
async function stored({ endpoint = 'wiki', tenant = '', ...settings }) {
  const accessRules = new AccessRules([])
  const logger = new RecordingLogger()
  const shop = { endpointId: 'shop', tenantId: '' }
  const hosts = { find: (host) => (host === 'buy.example.org' ? shop : undefined) }
  const authentication = {
    proxyGate: { findTenantByHost: (host) => (host.endsWith('.acme.io') ? 'acme' : '') },
  }
  const { handler } = new RuleRecords({
    accessRules,
    logger,
    hosts,
    authentication,
    tenants: { deleted: new DeletedTenants() },
  })
  const value = { endpoint, tenant, settings: { allow: ['public'], ...settings } }
  handler.changed('a', { key: 'a', value })
  await expect.poll(() => accessRules.all).toHaveLength(1)
  const matched = NAMES.filter((name) => {
    const [id, tenantId = ''] = name.split('/').toReversed()
    return accessRules.get(toRouteKey(tenantId, id)).length === 1
  })
  return { rule: accessRules.all[0], matched, logged: logger.messages.length }
}

test.each([
  [{ endpoint: 'shop', tenant: 'acme', countries: ['no'] }, ['acme/shop']],
  [{ networks: [] }, ['wiki']],
  [{ networks: [''] }, ['wiki']],
  [{ path: '' }, ['wiki']],
  [{ rate: '' }, ['wiki']],
  [{ allow: ['token'], claims: {} }, ['wiki']],
  [{ allow: ['oauth'], claims: { sub: ['a'] }, scopes: [] }, ['wiki']],
  [{ endpoint: 'wiki, www' }, ['wiki', 'www', 'wiki, www']],
  [{ endpoint: '[w*, "wiki"]' }, ['wiki', 'www', 'wiki, www']],
  [{ endpoint: 'wiki\r\nshop' }, ['wiki', 'shop']],
  [{ endpoint: ' Wiki ' }, ['wiki']],
  [{ endpoint: ' ' }, []],
  [{ endpoint: 'https://wiki.piko.example.com:8443/a' }, ['wiki']],
  [{ endpoint: 'http://wiki:8000' }, ['wiki']],
  [{ endpoint: 'https://buy.example.org' }, ['shop']],
  [{ endpoint: 'https://wiki.acme.io' }, ['wiki', 'acme/wiki']],
  [{ tenant: 'acme, globex' }, ['acme/wiki', 'globex/wiki']],
  [{ tenant: ' ' }, ['wiki']],
])(
  'the invalid stored rule %j denies access to %j and to no other endpoints',
  async (settings, closed) => {
    const { rule, matched, logged } = await stored(settings)
    expect(rule).toMatchObject({ allow: [], path: '', invalid: { name: 'a' } })
    expect(matched).toEqual(closed)
    expect(logged).toBe(1)
  },
)

test('an invalid rule with a valid path denies access to that path only', async () => {
  expect((await stored({ path: '/api', networks: [] })).rule.path).toBe('/api')
  expect((await stored({ path: 'api' })).rule.path).toBe('')
})

test.each([{}, { endpoint: 'my app' }, { audiences: [], users_file: '', forward_url: '' }])(
  'the stored rule %j remains in effect',
  async (settings) => {
    const { rule, logged } = await stored(settings)
    expect([rule.allow, rule.invalid, logged]).toEqual([['public'], undefined, 0])
  },
)
