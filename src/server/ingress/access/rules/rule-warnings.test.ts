import { expect, test } from 'vitest'
import { runPiko } from '#test/support/piko/run-piko.ts'
import { settingsFile } from '#test/support/piko/piko.ts'
import { loadValue } from '#io/config/read/load-config.ts'
import { findPermissiveRules } from './rule-warnings.ts'
import { accessRuleSection } from './settings.ts'

function gapsOf(rules, surroundings) {
  const loaded = rules.map((rule) =>
    loadValue(accessRuleSection, { endpoint: '*', allow: [], ...rule }),
  )
  const usual = { trustedProxies: [], hasKeys: false, tenantIds: [] }
  return [...findPermissiveRules(loaded, { ...usual, ...surroundings })]
}

test.each([
  ['10.0.0.0/8', '10.1.0.0/24', 1],
  ['10.1.0.7', '10.0.0.0/8', 1],
  ['10.1.0.9/16', '10.1.2.0/24', 1],
  ['fd00::/8', 'fd00:1::1', 1],
  ['::ffff:10.0.0.1', '10.0.0.0/8', 1],
  ['10.1.0.0/24', '10.1.1.0/24', 0],
  ['fd00::/8', '10.0.0.0/8', 0],
  ['::/0', '10.0.0.0/8', 0],
  ['10.0.0.0/8', '::/0', 1],
])(
  'findPermissiveRules: the CIDR range %s with trusted proxies %s produces %i warnings',
  (network, proxies, count) => {
    expect(gapsOf([{ networks: [network] }], { trustedProxies: [proxies] })).toHaveLength(count)
  },
)

test.each([
  ['no proxy.auth, where an implied rule covers them', [{}], false, undefined],
  [
    'a rule for all endpoints and proxy.auth keys',
    [{}],
    true,
    'acme, zeta are open to every valid token',
  ],
  ['a rule for some tenants', [{}, { tenant: 'a*' }], true, 'of zeta are open'],
  ['a rule for a path of all tenants', [{}, { tenant: '*', path: '/a' }], true, 'acme, zeta'],
  ['a rule for an endpoint of all tenants', [{}, { tenant: '*', endpoint: 'a' }], true, 'acme'],
  ['a rule for all tenants', [{}, { tenant: '*' }], true, undefined],
  ['a rule that is no stricter than proxy.auth', [{ allow: ['token'] }], true, undefined],
  ['a public rule', [{ allow: ['public'] }], true, undefined],
  ['a rule for one endpoint', [{ endpoint: 'wiki' }], true, undefined],
])(
  'findPermissiveRules: warns only about tenants that no access rule covers, given %s',
  (_, rules, hasKeys, words) => {
    const expected = words === undefined ? [] : [expect.stringContaining(words)]
    expect(gapsOf(rules, { hasKeys, tenantIds: ['acme', 'zeta'] })).toEqual(expected)
  },
)

test('"piko config check" warns about gaps in access rules, and about uncovered tenants only if tenant namespaces are enabled', async () => {
  const access = [{ endpoint: '*', allow: ['public'], networks: ['10.0.0.0/8'] }]
  const tenants = [{ id: 'acme', auth: { hmac_secret_key: 'k'.repeat(32) } }]
  for (const hasNamespaces of [true, false]) {
    const upstream = { tenants, tenant_namespaces: hasNamespaces }
    const settings = {
      proxy: { access, auth: { hmac_secret_key: 'p'.repeat(32) }, trusted_proxies: ['10.0.0.1'] },
      upstream,
    }
    const file = settingsFile(JSON.stringify(settings))
    const { code, stdout, stderr } = await runPiko(['config', 'check', 'server', file])
    expect(code).toBe(0)
    expect(stdout + stderr).toContain('overlap proxy.trusted_proxies')
    expect((stdout + stderr).includes('does not match tenant endpoints')).toBe(hasNamespaces)
  }
})
